# scripts/render-manifests writes this file from deploy/helm/holdfast. Change a copy, or the chart.
# A name for each pod, holdfast-0.holdfast-nodes and so on: for the peers, and for clients that know all nodes.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-nodes
  labels:
    app.kubernetes.io/component: nodes
    app.kubernetes.io/name: holdfast
spec:
  clusterIP: None
  # Nodes must find each other before any of them is ready: none is until a majority is up.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: holdfast}
  ports:
    - {name: client, port: 7101, targetPort: client}
    - {name: peer, port: 7201, targetPort: peer}
---
# For clients: any node that is ready. A node that does not lead passes a call on.
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  selector: {app.kubernetes.io/name: holdfast}
  ports:
    - {name: client, port: 7101, targetPort: client}
