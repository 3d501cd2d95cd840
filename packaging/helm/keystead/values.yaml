# values.schema.json refuses unknown keys, except top-level ones that begin with `x-`, as for YAML anchors. To drop a key
# that a release has stored, edit the output of `helm get values RELEASE -o yaml`, and upgrade with `--values` in place
# of `--reuse-values`.

image:
  # The image that you built from packaging/Containerfile. Required in a clone; a published chart has the published image here.
  repository: ""
  # Defaults to the chart's appVersion. Quote a tag such as "1.10", which YAML would read as 1.1.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The names of all resources begin with RELEASE-keystead, or with RELEASE if that contains "keystead". nameOverride
# replaces "keystead", also in the labels, and fullnameOverride the whole prefix. Do not change them after the
# installation: other names mean other volumes.
nameOverride: ""
fullnameOverride: ""

# 1, 3 or 5. A cluster cannot shrink to 1.
replicas: 3

# Keeps a member running for up to 3 minutes while the quorum needs it. Otherwise a member stops after 3 seconds.
# Set it to false for an image without `keystead container-pre-stop`, whose members would stop at once.
preStopHook: true

# More flags for `keystead serve`, such as --quota-backend-bytes=4294967296.
args: []
# More environment variables for the members, as in a container's `env`.
env: []

# Each name gets a Secret RELEASE-user-NAME with a profile. The profile of root is always in RELEASE-admin.
users: []
# Creates the Secret RELEASE-gateway, with a client certificate that identifies no user, as the JSON gateway requires.
gatewayCertificate: false

# Kubernetes does not allow changes of these after the installation.
storage:
  size: 8Gi
  # Defaults to the cluster's default storage class. Network file systems are unsuitable.
  className: ""

# For 1,000 clients that rarely write; docs/production.md has the sizing rule. A CPU limit would slow their reconnections.
# A member derives its memory budget from the limit.
resources:
  requests: { cpu: 100m, memory: 1Gi }
  limits: { memory: 1Gi }

antiAffinity:
  # If true, a member stays pending instead of sharing a node (or zone) with another member.
  required: false
  topologyKey: kubernetes.io/hostname
# For the members. A constraint without a labelSelector gets that of the members.
topologySpreadConstraints: []

# For all pods.
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# For all pods. On OpenShift, set the three ids to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }

# An existing service account for all pods, for example one with access to the backup's bucket.
serviceAccountName: ""

clusterDomain: cluster.local

# The Service for clients.
service:
  # ClusterIP, NodePort or LoadBalancer.
  type: ClusterIP
  annotations: {}
  # More names for the server certificate, such as that of a load balancer.
  dnsNames: []

# Restricts incoming connections: the peer port to this cluster's pods, and the other ports to the lists below. Each is
# the `from` of an ingress rule; an empty one means all pods in the namespace. `clients` includes DNS and xDS.
networkPolicy:
  enabled: false
  clients: []
  metrics: []

# The names of your own Secrets, each with ca.crt, tls.crt and tls.key. Set all three at the installation; the chart
# then issues no certificates.
existingSecrets:
  # For *.RELEASE-members.NAMESPACE.svc.cluster.local, as a server and a client. Its CA must sign nothing else.
  peer: ""
  # For the same wildcard, RELEASE.NAMESPACE.svc.cluster.local and localhost. Its ca.crt is the CA of the clients.
  server: ""
  # A client certificate with the common name root.
  admin: ""

# Lets cert-manager issue and renew the certificates. Each issuer is an issuerRef, such as {name: keystead-peers}.
# They must be two separate CAs that sign nothing else.
certManager:
  enabled: false
  clientIssuer: {}
  peerIssuer: {}

# Creates PodMonitors for the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}

# Runs `keystead backup run URL ARGS...` if the URL is set.
backup:
  # A bucket, or a directory in a persistent volume of volumeMounts.
  url: ""
  args: []
  env: []
  volumes: []
  volumeMounts: []
  resources: {}

# Runs `keystead dns ARGS...` behind the Service RELEASE-dns, with DNS on port 53 and Prometheus targets on port 2381.
dns:
  enabled: false
  replicas: 2
  # Required: one of `users`, with read access to the services. With existingSecrets, create the Secret
  # RELEASE-user-NAME, in the form of `admin`.
  user: ""
  # A fixed address for the Service, for a nameserver that forwards to it.
  clusterIP: ""
  args: []
  resources: {}

# Runs `keystead xds ARGS...` behind the Service RELEASE-xds, on port 8602 without TLS. The ConfigMap of the same name
# has gRPC's bootstrap.json. The settings are those of `dns`.
xds:
  enabled: false
  replicas: 2
  user: ""
  clusterIP: ""
  # Such as '--service-config={"methodConfig": [{"name": [{}], "timeout": "10s"}]}'.
  args: []
  resources: {}

# Fills the volumes from one of two sources, if all pods report that no cluster exists.
restore:
  # Runs `keystead backup restore URL ARGS...`.
  url: ""
  # Runs `keystead snapshot restore FILE ARGS...`, with a file in volumeMounts, or "-" for `kubectl attach`.
  snapshot: ""
  # Three replicas need one new revision, such as --bump-to-revision=$(date +%s0000).
  args: []
  env: []
  volumes: []
  volumeMounts: []
