
# The keys are the flags of `keystead serve`. A member that is added later gets a copy of the following ones.
paths-from-this-file: true
data-dir: data
auto-compaction-mode: periodic
auto-compaction-retention: 1h
# A stopping member waits this long at most for its clients to move. Its service manager must allow more.
drain-timeout: 30s
# The member turns authentication on before it serves a client. The user root has no password.
require-auth: true
# A member that joins as a learner requests its promotion when it has caught up.
auto-promote: true
# The JSON gateway serves only users with a password, which `keystead cert user --gateway` creates.
enable-grpc-gateway: true
# A browser has no client certificate. `keystead ui` serves the web UI with that of a profile.
enable-ui: false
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
