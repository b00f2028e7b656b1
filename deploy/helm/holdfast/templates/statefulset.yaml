{{- $name := include "holdfast.name" . -}}
{{- $scheme := include "holdfast.scheme" . -}}
{{- $hasTls := ne .Values.tls.mode "none" -}}
{{- $backupVolume := and .Values.backup.enabled .Values.backup.volume -}}
{{- $upstreamSecrets := include "holdfast.upstreamSecrets" . | fromYaml -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ include "holdfast.selector" . }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # Start the pods in parallel, because none becomes ready until a majority is running.
  podManagementPolicy: Parallel
  # Changes do not restart pods: run holdfast-rolling-restart --kubernetes {{ $name }}. A RollingUpdate would delete a pod while
  # another one is down (docs/design/deployment.md).
  updateStrategy: {type: OnDelete}
  # How long a new pod must stay ready before the next one is replaced.
  minReadySeconds: {{ .Values.minReadySeconds }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{ include "holdfast.selector" . }}
  template:
    metadata:
      labels:
        {{- include "holdfast.labels" (list . .Values.podLabels) | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "holdfast.podSettings" . | nindent 6 }}
      # Covers the 5 s preStop hook, plus the time to transfer leadership and finish in-flight requests.
      terminationGracePeriodSeconds: 40
      # Two nodes on one machine, or in one zone, would be lost together.
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ include "holdfast.selector" . }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ include "holdfast.selector" . }}
          {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "holdfast.selector" . }}
      containers:
        - name: holdfast
          {{- include "holdfast.containerSettings" . | nindent 10 }}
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
            - {name: HOLDFAST_ADVERTISE, value: "{{ $scheme }}://$(POD_NAME).{{ $name }}-nodes.$(POD_NAMESPACE):7101"}
            - {name: HOLDFAST_PEER_ADVERTISE, value: "$(POD_NAME).{{ $name }}-nodes:7201"}
            {{- if $hasTls }}
            - {name: HOLDFAST_CERTS, value: /etc/holdfast-certs}
            # A cluster that runs without certificates needs `both` first (docs/operate/kubernetes.md).
            - {name: HOLDFAST_TLS, value: {{ .Values.tls.mode }}}
            {{- else }}
            - {name: HOLDFAST_INSECURE, value: "true"}
            {{- end }}
            - {name: HOLDFAST_LOG_FORMAT, value: json}
            {{- with int .Values.maxClusterVersion }}
            # Older releases ignore this variable, but would reject the key in the configuration file.
            - {name: HOLDFAST_MAX_CLUSTER_VERSION, value: {{ quote . }}}
            {{- end }}
            {{- range $port, $number := omit (include "holdfast.clientPorts" . | fromYaml) "client" }}
            - {name: HOLDFAST_{{ upper $port }}_LISTEN, value: "[::]:{{ $number }}"}
            {{- end }}
            {{- if .Values.backup.enabled }}
            - {name: HOLDFAST_BACKUP_EVERY, value: {{ quote .Values.backup.every }}}
            - {name: HOLDFAST_BACKUP_KEEP, value: {{ quote .Values.backup.keep }}}
            - {name: HOLDFAST_BACKUP_DIR, value: {{ if $backupVolume }}/backups{{ else }}/var/lib/holdfast/backups{{ end }}}
            {{- end }}
            {{- with include "holdfast.issuers" . }}
            - {name: HOLDFAST_ISSUERS, value: {{ quote . }}}
            {{- end }}
            {{- with (.Values.redis.upstream).url }}
            - {name: HOLDFAST_REDIS_UPSTREAM, value: {{ quote . }}}
            {{- end }}
            {{- range $file, $_ := $upstreamSecrets }}
            - {name: HOLDFAST_REDIS_UPSTREAM_{{ upper $file }}_FILE, value: /etc/holdfast-upstream/{{ $file }}}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            {{- range $port, $number := include "holdfast.clientPorts" . | fromYaml }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
            - {name: peer, containerPort: 7201}
          # Allow one hour: the node reads its log before it responds, and waits for free space if the disk is full.
          startupProbe:
            httpGet: {path: /livez, port: client, scheme: {{ upper $scheme }}}
            periodSeconds: 5
            failureThreshold: 720
          # A restart does not help a node without a leader, so this probe fails only if the node does not respond.
          livenessProbe:
            httpGet: {path: /livez, port: client, scheme: {{ upper $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: client, scheme: {{ upper $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            # While a fleet of TLS clients reconnects, a healthy node can miss a few probes.
            failureThreshold: 4
          lifecycle:
            # Gives the Service time to route clients elsewhere before shutdown. Requires Kubernetes 1.30.
            preStop: {sleep: {seconds: 5}}
          # A CPU limit would delay heartbeats and cause elections.
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: configuration, mountPath: /etc/holdfast, readOnly: true}
            {{- if $hasTls }}
            - {name: certs, mountPath: /etc/holdfast-certs, readOnly: true}
            {{- end }}
            {{- if $backupVolume }}
            - {name: backups, mountPath: /backups}
            {{- end }}
            {{- if .Values.kubernetesIssuer }}
            - {name: issuer, mountPath: /etc/holdfast-issuer, readOnly: true}
            {{- end }}
            {{- if $upstreamSecrets }}
            - {name: upstream, mountPath: /etc/holdfast-upstream, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- if $hasTls }}
        # deploy/kubernetes/make-certs or cert-manager creates this Secret.
        - name: certs
          secret: {secretName: {{ include "holdfast.secret" (list . "node") }}, defaultMode: 0440}
        {{- end }}
        - name: configuration
          configMap: {name: {{ $name }}}
        {{- with $backupVolume }}
        - name: backups
          {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- if .Values.kubernetesIssuer }}
        - name: issuer
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
        {{- end }}
        {{- with $upstreamSecrets }}
        - name: upstream
          projected:
            defaultMode: 0440
            sources:
              {{- range $file, $secret := . }}
              - secret: {name: {{ quote $secret.name }}, items: [{key: {{ quote $secret.key }}, path: {{ $file }}}]}
              {{- end }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    # The API server adds apiVersion and kind, so Argo CD would report a template without them as out of sync.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
