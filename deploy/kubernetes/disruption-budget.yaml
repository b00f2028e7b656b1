# scripts/render-manifests writes this file from deploy/helm/holdfast. Change a copy, or the chart.
# Draining machines and holdfast-rolling-restart take one node at a time, and the next one only once all are ready again.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast}
