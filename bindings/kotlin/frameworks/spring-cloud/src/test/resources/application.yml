server:
  address: 127.0.0.1
  port: 0
  shutdown: immediate
spring:
  main.banner-mode: "off"
  cloud:
    # Spring Cloud would look up the name of this machine's address.
    inetutils.ignored-interfaces: .*
    gateway.server.webflux.routes:
      - { id: api, uri: "lb://api", predicates: [Path=/**] }
