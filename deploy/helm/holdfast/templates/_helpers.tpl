{{- define "holdfast.name" -}}
{{- $default := ternary .Release.Name (printf "%s-holdfast" .Release.Name) (contains "holdfast" .Release.Name) -}}
{{- .Values.fullnameOverride | default $default | trunc 45 | trimSuffix "-" -}}
{{- end }}

{{/* A selector cannot change, and the plain manifests have always had this one label. */}}
{{- define "holdfast.selector" -}}
{app.kubernetes.io/name: {{ include "holdfast.name" . }}}
{{- end }}

{{/* The selector label merged with extra labels. The arguments are the root and a map. */}}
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

{{/* What the pods of the nodes and of the Jobs have in common. */}}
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
{{ include "holdfast.confinement" . }}
{{- end }}

{{- define "holdfast.confinement" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The option `issuers` of a node. */}}
{{- define "holdfast.issuers" -}}
{{- $entries := list }}
{{- $ours := .Values.kubernetesIssuer | default list }}
{{- range kindIs "string" $ours | ternary (list $ours) $ours }}
  {{- $files := "ca=/etc/holdfast-issuer/ca.crt token=/etc/holdfast-issuer/token" }}
  {{- $entries = append $entries (printf "%s keys=https://kubernetes.default.svc/openid/v1/jwks %s" . $files) }}
{{- end }}
{{- range .Values.issuers }}
  {{- $entry := .issuer }}
  {{- range $setting, $value := omit . "issuer" }}{{ $entry = printf "%s %s=%s" $entry $setting $value }}{{ end }}
  {{- if ne $entry .issuer }}{{ $entries = append $entries $entry }}{{ end }}
{{- end }}
{{- join "," $entries }}
{{- end }}

{{/* The Secrets for the upstream Redis, by the name of their file. */}}
{{- define "holdfast.upstreamSecrets" -}}
{{- if (.Values.redis.upstream).url }}
{{- range $file := list "ca" "password" }}
{{- $secret := get $.Values.redis.upstream (printf "%sSecret" $file) | default dict }}
{{- if $secret.name }}
{{ $file }}: {{ toJson $secret }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* A container that calls the cluster with the volume `certs`. The arguments are the root and the timeout. */}}
{{- define "holdfast.clientSettings" -}}
{{- $root := first . }}
{{- include "holdfast.containerSettings" $root }}
env:
  - {name: HOLDFAST_ENDPOINTS, value: "{{ include "holdfast.scheme" $root }}://{{ include "holdfast.name" $root }}:7101"}
  - {name: HOLDFAST_TIMEOUT, value: {{ last . }}}
  {{- if ne $root.Values.tls.mode "none" }}
  - {name: HOLDFAST_CERTS, value: /etc/holdfast-certs}
  {{- end }}
{{- /* After --reuse-values, a release from an older chart has no `jobs`. */}}
{{- $default := fromYaml "{requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 128Mi}}" }}
resources: {{ ($root.Values.jobs).resources | default $default | toJson }}
{{- end }}

{{/* The labels of a pod that exits. The arguments are the root, the end of its name and further labels. */}}
{{- define "holdfast.jobLabels" -}}
{{- $name := printf "%s-%s" (include "holdfast.name" (first .)) (index . 1) }}
{{- merge (dict "app.kubernetes.io/name" $name) (last . | default dict) (((first .).Values.jobs).podLabels | default dict) | toJson }}
{{- end }}

{{- define "holdfast.jobAnnotations" -}}
{{ (.Values.jobs).podAnnotations | default dict | toJson }}
{{- end }}

{{/* A pod that asks for the cluster's status, which a node's certificate may do under any access policy.
The arguments are the root, the command-line arguments and the timeout. */}}
{{- define "holdfast.statusPod" -}}
{{- $root := first . }}
{{- include "holdfast.podSettings" $root }}
restartPolicy: Never
containers:
  - name: status
    args: {{ index . 1 }}
    {{- include "holdfast.clientSettings" (list $root (last .)) | nindent 4 }}
{{- if ne $root.Values.tls.mode "none" }}
    volumeMounts:
      - {name: certs, mountPath: /etc/holdfast-certs, readOnly: true}
volumes:
  - name: certs
    secret: {secretName: {{ include "holdfast.secret" (list $root "node") }}, defaultMode: 0440}
{{- end }}
{{- end }}
