// A NameNode and DataNodes on 127.0.0.1, which end with standard input. Arguments: FOLDER RPC_PORT HTTP_PORT NODES.
// A folder /*/stop stops one DataNode, unknown to the NameNode, and is then renamed to stopped-PORT.

import java.io.File;
import java.io.OutputStream;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.Path;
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
            MiniDFSCluster cluster = new MiniDFSCluster.Builder(settings, new File(arguments[0]))
                .nameNodePort(Integer.parseInt(arguments[1]))
                .nameNodeHttpPort(Integer.parseInt(arguments[2]))
                .checkDataNodeHostConfig(true)
                .numDataNodes(Integer.parseInt(arguments[3]))
                .storagesPerDatanode(1)
                .build();
            if (cluster.getDataNodes().size() > 2) {
                new Thread(() -> stopOnRequest(cluster)).start();
            }
            System.in.transferTo(OutputStream.nullOutputStream());
        } catch (Throwable error) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
        Runtime.getRuntime().halt(0); // the data is thrown away, so nothing needs an orderly shutdown
    }

    static void stopOnRequest(MiniDFSCluster cluster) {
        try {
            for (var files = cluster.getFileSystem(); ; Thread.sleep(200)) {
                for (var request : files.globStatus(new Path("/*/stop"))) {
                    int port = cluster.getDataNodes().get(0).getXferPort();
                    cluster.stopDataNode(0);
                    files.rename(request.getPath(), request.getPath().suffix("ped-" + port));
                }
            }
        } catch (Exception error) {
            error.printStackTrace();
        }
    }
}
