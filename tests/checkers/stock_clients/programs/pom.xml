<?xml version="1.0" encoding="UTF-8"?>
<!-- The classpath of Jetcd.java. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.keystead.tests</groupId>
  <artifactId>stock-clients</artifactId>
  <version>0</version>

  <dependencies>
    <dependency>
      <groupId>io.etcd</groupId>
      <artifactId>jetcd-core</artifactId>
      <version>0.8.5</version>
    </dependency>
  </dependencies>
</project>
