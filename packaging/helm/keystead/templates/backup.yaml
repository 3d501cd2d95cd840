{{- if .Values.backup.url }}
{{- $labels := include "keystead.labels" (list . "backup") }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "keystead.name" . }}-backup
  labels: {{- $labels | nindent 4 }}
spec:
  # A second pod on another node could not mount the same volume.
  strategy: { type: Recreate }
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      {{- include "keystead.podMetadata" (list . "backup") | nindent 6 }}
    spec:
      {{- include "keystead.pod" . | nindent 6 }}
      containers:
        - name: backup
          {{- include "keystead.container" . | nindent 10 }}
          args:
            - backup
            - run
            - {{ quote .Values.backup.url }}
            - --profile=/etc/keystead/admin
            - --http=0.0.0.0:2381
            {{- range .Values.backup.args | default list }}
            - {{ include "keystead.text" . | quote }}
            {{- end }}
          env:
            {{- range .Values.backup.env | default list }}
            - {{ include "keystead.envVar" . }}
            {{- end }}
          ports:
            - { name: metrics, containerPort: 2381 }
          readinessProbe:
            # The same as /readyz, which an earlier image lacks.
            httpGet: { path: "/metrics?ready", port: metrics }
            periodSeconds: 3
            timeoutSeconds: 3
          resources: {{ toJson .Values.backup.resources }}
          volumeMounts:
            - { name: admin, mountPath: /etc/keystead/admin }
            - { name: tmp, mountPath: /tmp }
            {{- range .Values.backup.volumeMounts | default list }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        {{- include "keystead.adminVolume" . | nindent 8 }}
        - { name: tmp, emptyDir: {} }
        {{- range .Values.backup.volumes | default list }}
        - {{ toJson . }}
        {{- end }}
{{- end }}
