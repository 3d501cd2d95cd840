{{/*
The settings of a member. It refuses a flag together with its environment variable, and Kubernetes refuses a repeated
variable. So a default is left out if `args` or `env` has that setting.
*/}}

{{- define "keystead.serveFlags" -}}
- --initial-cluster-state=auto
- --advertise-client-urls=https://$(POD_NAME).{{ include "keystead.domain" . }}:2379
- --listen-client-urls=https://0.0.0.0:2379
- --listen-peer-urls=https://0.0.0.0:2380
# The kubelet has no client certificate.
- --listen-metrics-urls=http://0.0.0.0:2381
- --cert-file=/etc/keystead/server/tls.crt
- --key-file=/etc/keystead/server/tls.key
- --trusted-ca-file=/etc/keystead/server/ca.crt
- --client-cert-auth
- --require-auth
- --peer-cert-file=/etc/keystead/peer/tls.crt
- --peer-key-file=/etc/keystead/peer/tls.key
- --peer-trusted-ca-file=/etc/keystead/peer/ca.crt
- --peer-client-cert-auth
# DNS lags behind the address of a new pod. The peer CA signs for members only.
- --peer-skip-client-san-verification
- --auto-compaction-retention=1h
# A browser has no client certificate; `keystead ui` serves the web UI.
- --enable-ui=false
{{- end -}}

{{- define "keystead.serveEnv" -}}
- { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
# Not a flag, because an image that does not know a flag refuses to start.
- { name: ETCD_DRAIN_TIMEOUT, value: 30s }
# For `kubectl exec`, also while no pod is ready. The peer key in this pod already grants full access.
- { name: KEYSTEAD_PROFILE, value: /etc/keystead/admin }
- { name: ETCDCTL_ENDPOINTS, value: "https://localhost:2379" }
- { name: ETCD_JOIN_PEER_URLS, value: {{ include "keystead.joinPeerUrls" . | quote }} }
{{- end -}}

{{- define "keystead.restoreEnv" -}}
- { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
# An earlier image would refuse the flag.
- { name: KEYSTEAD_SKIP_IF_CLUSTER_EXISTS, value: "true" }
# The restore asks the other pods, and responds to them, as the member below does.
- { name: ETCD_INITIAL_CLUSTER_STATE, value: auto }
- { name: ETCD_JOIN_PEER_URLS, value: {{ include "keystead.joinPeerUrls" . | quote }} }
- { name: ETCD_LISTEN_PEER_URLS, value: "https://0.0.0.0:2380" }
- { name: ETCD_PEER_CERT_FILE, value: /etc/keystead/peer/tls.crt }
- { name: ETCD_PEER_KEY_FILE, value: /etc/keystead/peer/tls.key }
- { name: ETCD_PEER_TRUSTED_CA_FILE, value: /etc/keystead/peer/ca.crt }
- { name: ETCD_PEER_CLIENT_CERT_AUTH, value: "true" }
- { name: ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION, value: "true" }
{{- end -}}

{{/* The environment variable of a flag, which may have a value. */}}
{{- define "keystead.variable" -}}
ETCD_{{ splitList "=" . | first | trimAll "-" | replace "-" "_" | upper }}
{{- end -}}

{{/* Takes (list DEFAULTS VALUES). A member ignores an empty variable, and uses the last of two flags. */}}
{{- define "keystead.defaultFlags" -}}
{{- $overridden := list -}}
{{- range (last .).env | default list -}}
{{- if or .valueFrom (include "keystead.envVar" . | fromJson).value }}{{ $overridden = append $overridden .name }}{{ end -}}
{{- end -}}
{{- range first . | fromYamlArray }}
{{- if not (has (include "keystead.variable" .) $overridden) }}
- {{ . }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Takes (list DEFAULTS VALUES). The remaining defaults, and then the user's variables. */}}
{{- define "keystead.env" -}}
{{- $env := (last .).env | default list -}}
{{- $overridden := list -}}
{{- range $env }}{{ $overridden = append $overridden .name }}{{ end -}}
{{- range (last .).args | default list | toStrings -}}
{{- if hasPrefix "-" . }}{{ $overridden = append $overridden (include "keystead.variable" .) }}{{ end -}}
{{- end -}}
{{- range first . | fromYamlArray }}
{{- if not (has .name $overridden) }}
- {{ toJson . }}
{{- end }}
{{- end }}
{{- range $env }}
- {{ include "keystead.envVar" . }}
{{- end }}
{{- end -}}
