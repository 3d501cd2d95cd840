# The values of every release in scenario.py.
image: { repository: localhost/keystead, tag: test, pullPolicy: Never }
users: [worker]
# Small enough for five members on two cores.
resources:
  requests: { cpu: 200m, memory: 64Mi }
  limits: { memory: 512Mi }
backup: &storage
  volumes: [{ name: backup, persistentVolumeClaim: { claimName: backup } }]
  volumeMounts: [{ name: backup, mountPath: /backup }]
restore: *storage
