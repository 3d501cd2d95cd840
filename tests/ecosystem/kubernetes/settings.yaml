# The optional settings, so that the API server validates what they render.
args: [--quota-backend-bytes, 1000000000]
env: [{ name: ETCD_MAX_TXN_OPS, value: 256 }]
preStopHook: true
podAnnotations: { scrape: true }
podLabels: { build: 20261229 }
priorityClassName: system-cluster-critical
topologySpreadConstraints: [{ maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule }]
service: { type: NodePort, annotations: { internal: true } }
networkPolicy: { enabled: true }
