# A name for each pod, holdfast-0.holdfast-nodes and so on: for the peers, and for clients that know all nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "holdfast.name" . }}-nodes
  labels:
    {{- include "holdfast.labels" (list . (dict "app.kubernetes.io/component" "nodes")) | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other before any of them is ready: none is until a majority is up.
  publishNotReadyAddresses: true
  selector: {{ include "holdfast.selector" . }}
  ports:
    {{- range $port, $number := include "holdfast.clientPorts" . | fromYaml }}
    - {name: {{ $port }}, port: {{ $number }}, targetPort: {{ $port }}}
    {{- end }}
    - {name: peer, port: 7201, targetPort: peer}
---
# For clients: any node that is ready. A node that does not lead passes a call on.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "holdfast.name" . }}
  labels: {{ include "holdfast.selector" . }}
spec:
  selector: {{ include "holdfast.selector" . }}
  ports:
    {{- range $port, $number := include "holdfast.clientPorts" . | fromYaml }}
    - {name: {{ $port }}, port: {{ $number }}, targetPort: {{ $port }}}
    {{- end }}
