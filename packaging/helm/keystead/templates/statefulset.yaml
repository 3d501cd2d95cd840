{{- $name := include "keystead.name" . }}
{{- $labels := include "keystead.labels" (list . "member") }}
{{- $replicas := int .Values.replicas }}
{{- $restore := or .Values.restore.url .Values.restore.snapshot }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  replicas: {{ $replicas }}
  serviceName: {{ $name }}-members
  # No member is ready without a quorum, so ordered starts would wait forever.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      {{- include "keystead.podMetadata" (list . "member") | nindent 6 }}
    spec:
      {{- include "keystead.pod" . | nindent 6 }}
      # The preStop hook waits while the quorum needs the member. After a scale-down, that is a minute from the last
      # leader election. The member then moves its clients, for up to 30 s.
      terminationGracePeriodSeconds: 180
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{ .labelSelector | default (dict "matchLabels" (fromYaml $labels)) | set (deepCopy .) "labelSelector" | toJson }}
        {{- end }}
      {{- end }}
      affinity:
        podAntiAffinity:
          {{- $term := dict "topologyKey" .Values.antiAffinity.topologyKey "labelSelector" (dict "matchLabels" (fromYaml $labels)) }}
          {{- if .Values.antiAffinity.required }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm: {{ toJson $term }} }]
          {{- end }}
      {{- if $restore }}
      initContainers:
        - name: restore
          {{- include "keystead.container" . | nindent 10 }}
          {{- if eq $restore "-" }}
          stdin: true
          stdinOnce: true
          {{- end }}
          args:
            - {{ if .Values.restore.url }}backup{{ else }}snapshot{{ end }}
            - restore
            - {{ quote $restore }}
            - --skip-if-exists
            {{- include "keystead.memberFlags" . | nindent 12 }}
            {{- range .Values.restore.args | default list }}
            - {{ include "keystead.text" . | quote }}
            {{- end }}
          {{- if eq $replicas 1 }}
          {{- include "keystead.initialClusterSources" . | nindent 10 }}
          {{- end }}
          env:
            {{- include "keystead.env" (list (include "keystead.restoreEnv" .) .Values.restore) | trim | nindent 12 }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/keystead }
            - { name: peer, mountPath: /etc/keystead/peer }
            - { name: tmp, mountPath: /tmp }
            {{- range .Values.restore.volumeMounts | default list }}
            - {{ toJson . }}
            {{- end }}
      {{- end }}
      containers:
        - name: member
          {{- include "keystead.container" . | nindent 10 }}
          args:
            - serve
            {{- include "keystead.memberFlags" . | nindent 12 }}
            {{- include "keystead.defaultFlags" (list (include "keystead.serveFlags" .) .Values) | trim | nindent 12 }}
            {{- range .Values.args | default list }}
            - {{ include "keystead.text" . | quote }}
            {{- end }}
          {{- if eq $replicas 1 }}
          {{- include "keystead.initialClusterSources" . | nindent 10 }}
          {{- end }}
          env:
            {{- include "keystead.env" (list (include "keystead.serveEnv" .) .Values) | trim | nindent 12 }}
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 3
            timeoutSeconds: 3
          lifecycle:
            preStop:
              {{- /* `--reuse-values` may leave it unset. The image of the chart's own version has the command. */}}
              {{- if kindIs "invalid" .Values.preStopHook | ternary (not .Values.image.tag) .Values.preStopHook }}
              exec:
                command:
                  - keystead
                  - container-pre-stop
                  - --profile=/etc/keystead/admin
                  - --endpoint=https://localhost:2379
                  {{- range until 3 }}
                  - --permanent={{ $name }}-{{ . }}
                  {{- end }}
              {{- else }}
              sleep: { seconds: 3 }
              {{- end }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/keystead }
            - { name: server, mountPath: /etc/keystead/server }
            - { name: peer, mountPath: /etc/keystead/peer }
            - { name: admin, mountPath: /etc/keystead/admin }
      volumes:
        - { name: server, secret: { secretName: {{ include "keystead.secret" (list . "server") }} } }
        - { name: peer, secret: { secretName: {{ include "keystead.secret" (list . "peer") }} } }
        {{- include "keystead.adminVolume" . | nindent 8 }}
        {{- if $restore }}
        - { name: tmp, emptyDir: {} }
        {{- range .Values.restore.volumes | default list }}
        - {{ toJson . }}
        {{- end }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: {{ .Values.storage.size }} }
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
