# scripts/render-manifests writes this file from deploy/helm/holdfast. Change a copy, or the chart.
# Only the cluster's own pods reach the peer port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: holdfast}
  policyTypes: [Ingress]
  ingress:
    - ports: [{protocol: TCP, port: client}]
    - ports: [{protocol: TCP, port: peer}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: holdfast}
