image:
  # The image that you built from packaging/Containerfile. Required.
  repository: ""
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# 1, 3 or 5. A cluster cannot shrink to 1.
replicas: 3

# More flags for `keystead serve`, such as --quota-backend-bytes=4294967296.
args: []

# Each name gets a Secret RELEASE-user-NAME with a profile. The profile of root is always in RELEASE-admin.
users: []

# Kubernetes does not allow changes of these after the installation.
storage:
  size: 8Gi
  # Defaults to the cluster's default storage class. Network file systems are unsuitable.
  className: ""

# A member derives its memory budget from the limit.
resources:
  requests: { cpu: 100m, memory: 1Gi }
  limits: { memory: 1Gi }

antiAffinity:
  # If true, a member stays pending instead of sharing a node (or zone) with another member.
  required: false
  topologyKey: kubernetes.io/hostname
nodeSelector: {}
tolerations: []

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
  url: ""
  args: []
  env: []
  volumes: []
  volumeMounts: []
  resources: {}

# Runs `keystead backup restore URL ARGS...` on empty volumes if the URL is set. Unset it once the cluster is ready.
restore:
  url: ""
  args: []
  env: []
  volumes: []
  volumeMounts: []
