{{- $labels := include "keystead.labels" (list . "member") }}
# The DNS names of the pods. Members must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "keystead.name" . }}-members
  labels: {{- $labels | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
---
# One address for all ready members.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "keystead.name" . }}
  labels: {{- $labels | nindent 4 }}
  {{- with (.Values.service).annotations }}
  annotations: {{- include "keystead.textMap" . | nindent 4 }}
  {{- end }}
spec:
  {{- with (.Values.service).type }}
  type: {{ . }}
  {{- end }}
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: client, port: 2379 }
