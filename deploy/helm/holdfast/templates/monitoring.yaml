{{- $name := include "holdfast.name" . }}
{{- with .Values.monitoring.serviceMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "holdfast.labels" (list $ .labels) | nindent 4 }}
spec:
  # This Service also has the nodes that are not ready.
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}, app.kubernetes.io/component: nodes}
  endpoints:
    - port: client
      interval: {{ .interval }}
      scheme: {{ include "holdfast.scheme" $ }}
      {{- if ne $.Values.tls.mode "none" }}
      {{- $secret := include "holdfast.secret" (list $ "client") }}
      tlsConfig:
        serverName: {{ $name }}.{{ $.Release.Namespace }}.svc
        ca: {secret: {name: {{ $secret }}, key: ca.crt}}
        cert: {secret: {name: {{ $secret }}, key: tls.crt}}
        keySecret: {name: {{ $secret }}, key: tls.key}
      {{- end }}
      relabelings:
        # The alerts treat each job whose name begins with "holdfast" as one cluster.
        - {action: replace, targetLabel: job, replacement: holdfast/{{ $.Release.Namespace }}/{{ $name }}}
        # A pod's address changes at each restart, and its name stays.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end }}
{{- with .Values.monitoring.alerts }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- include "holdfast.labels" (list $ .labels) | nindent 4 }}
spec:
  {{- $.Files.Get "monitoring/alerts.yml" | nindent 2 }}
{{- end }}
{{- end }}
{{- with .Values.monitoring.dashboard }}
{{- if .enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels:
    {{- include "holdfast.labels" (list $ .labels) | nindent 4 }}
data:
  holdfast.json: {{ $.Files.Get "monitoring/dashboard.json" | toJson }}
{{- end }}
{{- end }}
