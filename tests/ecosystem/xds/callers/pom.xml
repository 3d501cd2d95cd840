<?xml version="1.0" encoding="UTF-8"?>
<!-- The classpath of Caller.java. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.keystead.tests</groupId>
  <artifactId>xds-caller</artifactId>
  <version>0</version>

  <dependencies>
    <dependency>
      <groupId>io.grpc</groupId>
      <artifactId>grpc-xds</artifactId>
      <version>1.86.0</version>
    </dependency>
  </dependencies>
</project>
