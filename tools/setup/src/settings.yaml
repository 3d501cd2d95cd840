
# The keys are the flags of `keystead serve`. A member that is added later gets a copy of the following ones.
paths-from-this-file: true
data-dir: data
auto-compaction-mode: periodic
auto-compaction-retention: 1h
# The member turns authentication on before it serves a client. The user root has no password.
require-auth: true
# A member that joins as a learner asks for its vote when it has caught up.
auto-promote: true
# A certificate names no user at the JSON gateway. `keystead ui` shows the page without it.
enable-grpc-gateway: false
client-transport-security:
  cert-file: server.crt
  key-file: server.key
  trusted-ca-file: ca.crt
  client-cert-auth: true
peer-transport-security:
  cert-file: peer.crt
  key-file: peer.key
  trusted-ca-file: peer-ca.crt
  client-cert-auth: true
