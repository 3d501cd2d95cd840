# Holds 30 locks, each with its own client and the default TTL, and writes numbered keys. Its output has a line
# `NUMBER UPTIME` for each acknowledged write. It exits if it loses a lock, and is never restarted.
apiVersion: v1
kind: Pod
metadata: { name: application }
spec:
  restartPolicy: Never
  securityContext:
    runAsNonRoot: true
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: application
      image: localhost/shell:test
      imagePullPolicy: Never
      command: [busybox, sh, -c]
      args:
        - |
          trap 'exit 1' TERM
          for lock in $(busybox seq 30); do
            { keystead lock "app/lock/$lock" -- busybox sleep infinity; kill 1; } &
            busybox sleep 0.3
          done
          number=0
          while busybox sleep 0.3; do
            number=$((number + 1))
            read -r uptime _ < /proc/uptime
            keystead put "app/writes/$number" "$number" > /dev/null && echo "$number $uptime"
          done
      env: [{ name: KEYSTEAD_PROFILE, value: /etc/keystead }]
      resources:
        requests: { cpu: 500m }
      volumeMounts: [{ name: profile, mountPath: /etc/keystead }]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
  volumes: [{ name: profile, secret: { secretName: keystead-user-worker } }]
