// A NameNode and two DataNodes on 127.0.0.1, which end with standard input. Arguments: FOLDER RPC_PORT HTTP_PORT.

import java.io.File;
import java.io.OutputStream;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.hdfs.HdfsConfiguration;
import org.apache.hadoop.hdfs.MiniDFSCluster;

public class Cluster {
    public static void main(String[] arguments) {
        try {
            Configuration settings = new HdfsConfiguration();
            settings.set("dfs.blocksize", "8m"); // so that files of moderate size have several blocks
            settings.set("dfs.replication", "2");
            // With this and a second replica, closing a file does not wait for 0.5 s.
            settings.set("dfs.namenode.file.close.num-committed-allowed", "1");
            settings.set("dfs.datanode.hostname", "127.0.0.1");
            new MiniDFSCluster.Builder(settings, new File(arguments[0]))
                .nameNodePort(Integer.parseInt(arguments[1]))
                .nameNodeHttpPort(Integer.parseInt(arguments[2]))
                .checkDataNodeHostConfig(true)
                .numDataNodes(2)
                .storagesPerDatanode(1)
                .build();
            System.in.transferTo(OutputStream.nullOutputStream());
        } catch (Throwable error) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
        Runtime.getRuntime().halt(0); // the data is thrown away, so nothing needs an orderly shutdown
    }
}
