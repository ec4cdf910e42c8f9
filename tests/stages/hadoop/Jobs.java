// Runs streaming jobs in Hadoop's local mode, one after the other in one JVM. tests/stages/hadoop/oracle.py starts it.
//
// A request is a line of standard input: the job's arguments, each in Base64, separated by spaces. The answer is a line
// `counter GROUP NAME VALUE` for each counter, with the names in Base64, and then `status N`. Logs go to standard error.

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.Arrays;
import java.util.Base64;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.mapred.Counters;
import org.apache.hadoop.streaming.StreamJob;
import org.apache.hadoop.util.ToolRunner;

public class Jobs extends StreamJob {
    public static void main(String[] arguments) throws Exception {
        PrintStream answers = System.out;
        System.setOut(System.err);
        BufferedReader requests = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String request; (request = requests.readLine()) != null; ) {
            String[] words = Arrays.stream(request.split(" ", -1)).map(Jobs::decode).toArray(String[]::new);
            answers.println("status " + new Jobs().answer(words, arguments[0], answers));
            answers.flush();
        }
        System.exit(0);
    }

    private int answer(String[] words, String temporaryFolder, PrintStream answers) {
        Configuration configuration = new Configuration();
        configuration.set("hadoop.tmp.dir", temporaryFolder);
        configuration.set("mapreduce.jobtracker.staging.root.dir", temporaryFolder + "/staging");
        // By default each job takes a second, because the client asks no more often; and each task clears 100 MB.
        configuration.setInt("mapreduce.client.progressmonitor.pollinterval", 20);
        configuration.setInt("mapreduce.client.completion.pollinterval", 20);
        configuration.setInt("mapreduce.task.io.sort.mb", 8);
        configuration.setBoolean("fs.file.impl.disable.cache", true); // a file system keeps its first block size
        try {
            int status = ToolRunner.run(configuration, this, words);
            if (status == 0) {
                for (Counters.Group group : running_.getCounters()) {
                    for (Counters.Counter counter : group) {
                        String names = encode(group.getDisplayName()) + " " + encode(counter.getDisplayName());
                        answers.println("counter " + names + " " + counter.getValue());
                    }
                }
            }
            return status;
        } catch (Exception error) { // as for a shipped file that is missing; Hadoop's own main() dies of it
            error.printStackTrace();
            return 1;
        }
    }

    private static String decode(String word) {
        return new String(Base64.getDecoder().decode(word), UTF_8);
    }

    private static String encode(String name) {
        return Base64.getEncoder().encodeToString(name.getBytes(UTF_8));
    }
}
