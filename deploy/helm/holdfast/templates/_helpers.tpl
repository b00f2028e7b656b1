{{- define "holdfast.name" -}}
{{- $default := ternary .Release.Name (printf "%s-holdfast" .Release.Name) (contains "holdfast" .Release.Name) -}}
{{- .Values.fullnameOverride | default $default | trunc 45 | trimSuffix "-" -}}
{{- end }}

{{/* A selector cannot change, and the plain manifests have always had this one label. */}}
{{- define "holdfast.selector" -}}
{app.kubernetes.io/name: {{ include "holdfast.name" . }}}
{{- end }}

{{/* The selector's label and more. The arguments are the root and a map. */}}
{{- define "holdfast.labels" -}}
{{- merge (dict "app.kubernetes.io/name" (include "holdfast.name" (first .))) (last . | default dict) | toYaml -}}
{{- end }}

{{- define "holdfast.image" -}}
{{- with .Values.image -}}
{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ .tag | default $.Chart.AppVersion }}{{ end }}
{{- end -}}
{{- end }}

{{- define "holdfast.scheme" -}}
{{ eq .Values.tls.mode "none" | ternary "http" "https" }}
{{- end }}

{{/* The name of a certificate's Secret. The arguments are the root and node, client or operator. */}}
{{- define "holdfast.secret" -}}
{{- get (first .).Values.tls (printf "%sSecret" (last .)) | default (printf "%s-%s" (include "holdfast.name" (first .)) (last .)) -}}
{{- end }}

{{/* The ports for clients, by name. */}}
{{- define "holdfast.clientPorts" -}}
client: 7101
{{- if .Values.redis.enabled }}
redis: {{ int .Values.redis.port }}
{{- if .Values.redis.sentinel.enabled }}
sentinel: {{ int .Values.redis.sentinel.port }}
{{- end }}
{{- end }}
{{- end }}

{{/* What the pods of the nodes and of the Job have in common. */}}
{{- define "holdfast.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $key := list "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ toYaml (dict $key .) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "holdfast.containerSettings" -}}
image: {{ include "holdfast.image" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}
