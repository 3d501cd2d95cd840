# Holds a lock and writes numbered keys. Its output has a line `NUMBER UPTIME` for each acknowledged write.
# It exits if it loses the lock, and is never restarted.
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
      command: [keystead, lock, app/lock, --, busybox, sh, -c]
      args:
        - |
          number=0
          while busybox sleep 0.3; do
            number=$((number + 1))
            read -r uptime _ < /proc/uptime
            keystead put "app/writes/$number" "$number" > /dev/null && echo "$number $uptime"
          done
      env: [{ name: KEYSTEAD_PROFILE, value: /etc/keystead }]
      resources:
        requests: { cpu: 100m }
      volumeMounts: [{ name: profile, mountPath: /etc/keystead }]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
  volumes: [{ name: profile, secret: { secretName: keystead-user-worker } }]
