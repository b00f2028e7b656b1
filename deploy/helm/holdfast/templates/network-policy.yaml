{{- if .Values.networkPolicy.enabled -}}
# Only the cluster's own pods reach the peer port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "holdfast.name" . }}
  labels: {{ include "holdfast.selector" . }}
spec:
  podSelector:
    matchLabels: {{ include "holdfast.selector" . }}
  policyTypes: [Ingress]
  ingress:
    {{- range $port, $number := include "holdfast.clientPorts" . | fromYaml }}
    - ports: [{protocol: TCP, port: {{ $port }}}]
    {{- end }}
    - ports: [{protocol: TCP, port: peer}]
      from:
        - podSelector:
            matchLabels: {{ include "holdfast.selector" . }}
{{- end }}
