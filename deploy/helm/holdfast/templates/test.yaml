# `helm test` passes if all members are ready, even if the cluster is degraded.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "holdfast.name" . }}-test
  labels: {{ include "holdfast.jobLabels" (list . "test" dict) }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
    {{- with (.Values.jobs).podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- include "holdfast.statusPod" (list . "[cluster, status, --ready]" "30s") | nindent 2 }}
