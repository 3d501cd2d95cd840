{{- define "keystead.name" -}}
{{- $name := contains .Chart.Name .Release.Name | ternary .Release.Name (print .Release.Name "-" .Chart.Name) -}}
{{- /* Kubernetes appends a hash to the name of a StatefulSet, and the result must fit in a label. */ -}}
{{- $name | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{/* Takes (list ROOT COMPONENT). Selectors use these labels, so they must never change. */}}
{{- define "keystead.labels" -}}
app.kubernetes.io/name: keystead
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{/* The domain of the pods' DNS names. */}}
{{- define "keystead.domain" -}}
{{ include "keystead.name" . }}-members.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* Only the first three pods are permanent members, so scaling between 3 and 5 restarts no pod. */}}
{{- define "keystead.initialCluster" -}}
{{- range $index := until (min .Values.replicas 3 | int) -}}
{{- $pod := printf "%s-%d" (include "keystead.name" $) $index -}}
{{ if $index }},{{ end }}{{ $pod }}=https://{{ $pod }}.{{ include "keystead.domain" $ }}:2380
{{- end -}}
{{- end -}}

{{/* The file `endpoints` of a profile. Unlike a pod's name, the Service's never resolves to a stale address. */}}
{{- define "keystead.endpoints" -}}
https://{{ include "keystead.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:2379
{{- end -}}

{{/* The flags that identify a member. A restore needs the same ones as the server. */}}
{{- define "keystead.memberFlags" -}}
- --name=$(POD_NAME)
- --data-dir=/var/lib/keystead/data
- --initial-advertise-peer-urls=https://$(POD_NAME).{{ include "keystead.domain" . }}:2380
- --initial-cluster={{ include "keystead.initialCluster" . }}
{{- end -}}

{{/* The certificates by the suffix of their Secret. Both Helm and cert-manager issue them from this list. */}}
{{- define "keystead.certificates" -}}
{{- $name := include "keystead.name" . -}}
{{- $service := print $name "." .Release.Namespace -}}
peer:
  ca: peer
  commonName: Keystead peer
  dnsNames: ["*.{{ include "keystead.domain" . }}"]
  usages: [digital signature, server auth, client auth]
server:
  ca: client
  commonName: Keystead server
  dnsNames:
    - "*.{{ include "keystead.domain" . }}"
    - {{ $name }}
    - {{ $service }}
    - {{ $service }}.svc
    - {{ $service }}.svc.{{ .Values.clusterDomain }}
    - localhost
  usages: [digital signature, server auth]
admin: { ca: client, commonName: root, usages: [digital signature, client auth] }
{{- range .Values.users }}
user-{{ . }}: { ca: client, commonName: {{ quote . }}, usages: [digital signature, client auth] }
{{- end }}
{{- end -}}

{{- define "keystead.adminVolume" -}}
{{- $name := include "keystead.name" . -}}
- name: admin
  projected:
    sources:
      - secret:
          name: {{ $name }}-admin
          {{- if .Values.certManager.enabled }}
          items:
            - { key: ca.crt, path: ca.crt }
            - { key: tls.crt, path: client.crt }
            - { key: tls.key, path: client.key }
      - configMap:
          name: {{ $name }}-endpoints
          {{- end }}
{{- end -}}

{{/* What all pods have in common. */}}
{{- define "keystead.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
serviceAccountName: {{ .Values.serviceAccountName | default "default" }}
securityContext: {{ toJson .Values.podSecurityContext }}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end -}}

{{/* What all containers have in common. */}}
{{- define "keystead.container" -}}
{{- $repository := required "set image.repository to the image that you built from packaging/Containerfile" .Values.image.repository -}}
image: {{ $repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
command: [keystead]
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: { drop: [ALL] }
{{- end -}}
