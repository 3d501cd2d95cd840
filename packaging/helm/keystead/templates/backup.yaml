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
            {{- range .Values.backup.args }}
            - {{ include "keystead.text" . | quote }}
            {{- end }}
          env: {{ toJson .Values.backup.env }}
          ports:
            - { name: metrics, containerPort: 2381 }
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 3
            timeoutSeconds: 3
          resources: {{ toJson .Values.backup.resources }}
          volumeMounts:
            - { name: admin, mountPath: /etc/keystead/admin }
            - { name: tmp, mountPath: /tmp }
            {{- range .Values.backup.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        {{- include "keystead.adminVolume" . | nindent 8 }}
        - { name: tmp, emptyDir: {} }
        {{- range .Values.backup.volumes }}
        - {{ toJson . }}
        {{- end }}
{{- end }}
