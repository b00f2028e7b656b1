# Draining machines and holdfast-rolling-restart take one node at a time, and the next one only once all are ready again.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "holdfast.name" . }}
  labels: {{ include "holdfast.selector" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "holdfast.selector" . }}
