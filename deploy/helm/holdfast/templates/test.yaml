# `helm test` passes if the cluster has a leader, and all members answer and have caught up.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "holdfast.name" . }}-test
  labels: {app.kubernetes.io/name: {{ include "holdfast.name" . }}-test}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  {{- include "holdfast.statusPod" (list . "[cluster, status, --check]" "30s") | nindent 2 }}
