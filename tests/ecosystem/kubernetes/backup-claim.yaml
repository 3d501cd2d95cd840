apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: backup }
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 1Gi }
