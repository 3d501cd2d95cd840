{{- if .Values.certManager.enabled }}
{{- $name := include "keystead.name" . }}
{{- $labels := include "keystead.labels" (list . "certificate") }}
{{- $issuers := dict "client" .Values.certManager.clientIssuer "peer" .Values.certManager.peerIssuer }}
{{- if or (not $issuers.client) (not $issuers.peer) (deepEqual $issuers.client $issuers.peer) }}
{{- fail "certManager needs a clientIssuer and a different peerIssuer: any certificate of the peer CA has full access" }}
{{- end }}
{{- range $suffix, $certificate := include "keystead.certificates" . | fromYaml }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-{{ $suffix }}
  labels: {{- $labels | nindent 4 }}
spec:
  secretName: {{ $name }}-{{ $suffix }}
  issuerRef: {{ get $issuers $certificate.ca | toJson }}
  privateKey: { algorithm: ECDSA }
  {{- omit $certificate "ca" | toYaml | nindent 2 }}
{{- end }}
{{- end }}
