<!-- The jars that Cluster.java needs. tests/stores/install copies them. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>mrcore</groupId>
  <artifactId>hdfs-for-tests</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.hadoop</groupId>
      <artifactId>hadoop-client-minicluster</artifactId>
      <version>3.4.2</version>
    </dependency>
  </dependencies>
</project>
