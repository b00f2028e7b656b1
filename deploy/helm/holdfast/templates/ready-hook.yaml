{{- $name := include "holdfast.name" . }}
{{- /* A pod keeps its protocol until it is replaced, so the Job could not reach it during a switch of tls.mode. */}}
{{- $isSwitching := false }}
{{- range $pod := until (int .Values.replicas) }}
  {{- range ((lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name $pod)).spec).containers }}
    {{- if and (eq .name "holdfast") (not (contains (printf "%s://$(POD_NAME)" (include "holdfast.scheme" $)) (toJson .env))) }}
      {{- $isSwitching = true }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if and (.Values.readyHook).enabled (not $isSwitching) }}
# Helm considers an OnDelete StatefulSet ready immediately. This Job makes it wait until the cluster is available.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-ready
  labels: {{ include "holdfast.selector" . }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  activeDeadlineSeconds: 3600
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {{ include "holdfast.jobLabels" (list . "ready" dict) }}
      annotations: {{ include "holdfast.jobAnnotations" . }}
    spec:
      {{- include "holdfast.statusPod" (list . "[cluster, status]" "10m") | nindent 6 }}
{{- end }}
