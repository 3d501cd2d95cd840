<!-- Several tests provoke errors. -->
<configuration><root level="OFF"/></configuration>
