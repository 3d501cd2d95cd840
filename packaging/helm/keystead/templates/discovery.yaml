{{- /* The DNS and xDS servers, which differ only in their ports and in the bootstrap. */}}
{{- range $component, $values := dict "dns" .Values.dns "xds" .Values.xds }}
{{- if ($values).enabled }}
{{- $name := print (include "keystead.name" $) "-" $component }}
{{- $labels := include "keystead.labels" (list $ $component) }}
{{- $xdsAddress := printf "%s.%s.svc.%s:8602" $name $.Release.Namespace $.Values.clusterDomain }}
{{- $profile := print "user-" $values.user }}
{{- if or (not $values.user) (eq (toString $values.user) "root") }}
{{- fail (printf "%s.user must be a user that may only read the services, not root: the server accepts anonymous connections" $component) }}
{{- end }}
{{- if not (or (eq (include "keystead.issuer" $) "existingSecrets") (hasKey (include "keystead.certificates" $ | fromYaml) $profile)) }}
{{- fail (printf "%s.user must be one of users" $component) }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  replicas: {{ $values.replicas | default 2 | int }}
  # During a cluster outage, only the running pods have the registry.
  strategy: { rollingUpdate: { maxUnavailable: 0 } }
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      {{- include "keystead.podMetadata" (list $ $component) | nindent 6 }}
    spec:
      {{- include "keystead.pod" $ | nindent 6 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- $labels | nindent 14 }}
      containers:
        - name: {{ $component }}
          {{- include "keystead.container" $ | nindent 10 }}
          args:
            - {{ $component }}
            - --profile=/etc/keystead/profile
            - --http=0.0.0.0:2381
            {{- if eq $component "dns" }}
            - --listen=0.0.0.0:8600
            {{- else }}
            - --listen=0.0.0.0:8602
            - --advertise={{ $xdsAddress }}
            {{- end }}
            {{- range $values.args | default list }}
            - {{ include "keystead.text" . | quote }}
            {{- end }}
          ports:
            - { name: metrics, containerPort: 2381 }
          readinessProbe:
            httpGet: { path: /health, port: metrics }
            periodSeconds: 3
            timeoutSeconds: 3
          lifecycle:
            # Serves until the Service has stopped routing to the pod.
            preStop: { sleep: { seconds: 5 } }
          resources: {{ $values.resources | default dict | toJson }}
          volumeMounts:
            - { name: profile, mountPath: /etc/keystead/profile }
      volumes:
        - name: profile
          {{- include "keystead.profileSource" (list $ $profile) | nindent 10 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- $labels | nindent 6 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  {{- with $values.clusterIP }}
  clusterIP: {{ quote . }}
  {{- end }}
  selector: {{- $labels | nindent 4 }}
  ports:
    {{- if eq $component "dns" }}
    - { name: dns, port: 53, targetPort: 8600, protocol: UDP }
    - { name: dns-tcp, port: 53, targetPort: 8600, protocol: TCP }
    - { name: http, port: 2381 }
    {{- else }}
    - { name: grpc, port: 8602 }
    {{- end }}
{{- if eq $component "xds" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
data:
  bootstrap.json: |
    {
      "xds_servers": [
        { "server_uri": "dns:///{{ $xdsAddress }}", "channel_creds": [{ "type": "insecure" }], "server_features": ["xds_v3"] }
      ],
      "node": { "id": "client", "locality": {} }
    }
{{- end }}
{{- end }}
{{- end }}
