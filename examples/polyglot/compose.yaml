# Three members, the three services, and a client that calls them. For development: there is no TLS or authentication.
name: keystead

x-member: &member
  image: keystead
  pull_policy: never
  restart: unless-stopped
  read_only: true

x-settings: &settings
  ETCD_DATA_DIR: /var/lib/keystead/data
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_INITIAL_CLUSTER: m1=http://m1:2380,m2=http://m2:2380,m3=http://m3:2380
  ETCD_INITIAL_CLUSTER_STATE: auto

x-application: &application
  image: keystead-polyglot
  pull_policy: never
  init: true
  environment:
    ETCDCTL_ENDPOINTS: m1:2379,m2:2379,m3:2379

services:
  m1:
    <<: *member
    build: { context: ../.., dockerfile: packaging/Containerfile, args: { PGO: "false" } }
    environment:
      <<: *settings
      ETCD_NAME: m1
      ETCD_ADVERTISE_CLIENT_URLS: http://m1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://m1:2380
    ports: ["127.0.0.1:12379:2379"]
    volumes: ["m1:/var/lib/keystead"]
  m2:
    <<: *member
    environment:
      <<: *settings
      ETCD_NAME: m2
      ETCD_ADVERTISE_CLIENT_URLS: http://m2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://m2:2380
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["m2:/var/lib/keystead"]
  m3:
    <<: *member
    environment:
      <<: *settings
      ETCD_NAME: m3
      ETCD_ADVERTISE_CLIENT_URLS: http://m3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://m3:2380
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["m3:/var/lib/keystead"]

  python:
    <<: *application
    build:
      context: ../..
      dockerfile: examples/polyglot/Containerfile
      additional_contexts: { keystead: "service:m1" }
    command: python3 service.py python 8000
  java:
    <<: *application
    command: java -cp classes:jars/* Service java 8000 2
  plain:
    <<: *application
    command: keystead register services/greeter plain:8000 --check http://plain:8000/ -- python3 -m http.server 8000
  client:
    <<: *application
    command: python3 -u client.py python:8000 java:8000 plain:8000

volumes:
  m1:
  m2:
  m3:
