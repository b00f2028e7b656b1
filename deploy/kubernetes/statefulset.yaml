# scripts/render-manifests writes this file from deploy/helm/holdfast. Change a copy, or the chart.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  serviceName: holdfast-nodes
  replicas: 3
  # Start the pods in parallel, because none becomes ready until a majority is running.
  podManagementPolicy: Parallel
  # Changes do not restart pods: run holdfast-rolling-restart --kubernetes holdfast. A RollingUpdate would delete a pod while
  # another one is down (docs/design/deployment.md).
  updateStrategy: {type: OnDelete}
  # How long a new pod must stay ready before the next one is replaced.
  minReadySeconds: 10
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: holdfast
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      # Covers the 5 s preStop hook, plus the time to transfer leadership and finish in-flight requests.
      terminationGracePeriodSeconds: 40
      # Two nodes on one machine, or in one zone, would be lost together.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: holdfast}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: holdfast}
      containers:
        - name: holdfast
          image: holdfast:latest
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          args: [serve]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: HOLDFAST_CONFIG, value: /etc/holdfast/$(POD_NAME).toml}
            - {name: HOLDFAST_DATA_DIR, value: /var/lib/holdfast/data}
            - {name: HOLDFAST_LISTEN, value: "[::]:7101"}
            - {name: HOLDFAST_PEER_LISTEN, value: "[::]:7201"}
            - {name: HOLDFAST_ADVERTISE, value: "https://$(POD_NAME).holdfast-nodes.$(POD_NAMESPACE):7101"}
            - {name: HOLDFAST_PEER_ADVERTISE, value: "$(POD_NAME).holdfast-nodes:7201"}
            - {name: HOLDFAST_CERTS, value: /etc/holdfast-certs}
            # A cluster that runs without certificates needs `both` first (docs/operate/kubernetes.md).
            - {name: HOLDFAST_TLS, value: only}
            - {name: HOLDFAST_LOG_FORMAT, value: json}
          ports:
            - {name: client, containerPort: 7101}
            - {name: peer, containerPort: 7201}
          # Allow one hour: the node reads its log before it responds, and waits for free space if the disk is full.
          startupProbe:
            httpGet: {path: /livez, port: client, scheme: HTTPS}
            periodSeconds: 5
            failureThreshold: 720
          # A restart does not help a node without a leader, so this probe fails only if the node does not respond.
          livenessProbe:
            httpGet: {path: /livez, port: client, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: client, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            # While a fleet of TLS clients reconnects, a healthy node can miss a few probes.
            failureThreshold: 4
          lifecycle:
            # Gives the Service time to route clients elsewhere before shutdown. Requires Kubernetes 1.30.
            preStop: {sleep: {seconds: 5}}
          # A CPU limit would delay heartbeats and cause elections.
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 512Mi
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: configuration, mountPath: /etc/holdfast, readOnly: true}
            - {name: certs, mountPath: /etc/holdfast-certs, readOnly: true}
      volumes:
        # deploy/kubernetes/make-certs or cert-manager creates this Secret.
        - name: certs
          secret: {secretName: holdfast-node, defaultMode: 0440}
        - name: configuration
          configMap: {name: holdfast}
  volumeClaimTemplates:
    # The API server adds apiVersion and kind, so Argo CD would report a template without them as out of sync.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
