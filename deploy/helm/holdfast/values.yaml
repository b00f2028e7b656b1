# See docs/operate/kubernetes.md. Changes to pod settings only take effect after you run
# holdfast-rolling-restart --kubernetes NAME.

# The name of the StatefulSet and the Service. Default: the release's name, with "-holdfast" unless it contains that word.
fullnameOverride: ""

image:
  # The repository's Dockerfile builds the image. Push it to your registry.
  repository: holdfast
  # Default: the chart's appVersion.
  tag: ""
  # For example sha256:…. Takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# Three nodes tolerate one failure, and five tolerate two. Changing this after installation requires an entry in nodeIds.
replicas: 3
# Leave this empty for a new cluster, where pod N gets node id N + 1. After a membership change, map the pod's ordinal to its
# new node id or to `removed`. For example, {"1": 4} after replacing the volume of pod 1.
nodeIds: {}
# Leader priority by pod ordinal. For example, {"2": -1} for a pod in a distant zone that should vote but not lead.
leaderPriorities: {}
# Keeps the cluster version from being raised above this number, so that you can still roll back an upgrade. Set it to the
# `version` that `holdfast cluster status` shows before you upgrade. 0 means no cap. WARNING: a cap below 6 keeps a bug that can
# grant a lock twice. See docs/operate/upgrades.md#hold-back-the-cluster-version.
maxClusterVersion: 0

# A Job that makes Helm wait until the cluster is available, after each installation and upgrade.
readyHook:
  enabled: true
# Settings for the pods that call the cluster and then exit: those of readyHook, accessPolicy, backup.cronJob and `helm test`.
jobs:
  # Add limits.cpu if a ResourceQuota requires it. The container that uploads a backup uses backup.cronJob.resources.
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 128Mi}
  # These pods never finish if a service mesh injects a sidecar that keeps running, so disable the injection here.
  podLabels: {}
  podAnnotations: {}

resources:
  requests: {cpu: 500m, memory: 512Mi}
  # No CPU limit: throttling delays heartbeats and causes elections.
  limits: {memory: 2Gi}

# Kubernetes does not let these two change after the installation. To enlarge a volume, edit its claim.
storage:
  size: 10Gi
  # Default: the cluster's default class.
  className: ""

tls:
  # `only` requires TLS. `both` also accepts plaintext, for migrating to TLS. `none` disables TLS and authentication.
  mode: only
  # Secrets with ca.crt, tls.crt and tls.key. Defaults: NAME-node, NAME-client and NAME-operator.
  # The ServiceMonitor uses the client Secret. The Job that applies accessPolicy uses the operator Secret.
  nodeSecret: ""
  clientSecret: ""
  operatorSecret: ""
  certManager:
    # Have cert-manager create these Secrets. Otherwise, create them yourself, for example with deploy/kubernetes/make-certs.
    # WARNING: enabling this later, or changing issuerRef, may replace the CA. The chart cannot prevent that under Argo CD or
    # `helm template`: see docs/operate/kubernetes.md#with-argo-cd-or-helm-template.
    enabled: false
    # For example {name: my-ca, kind: ClusterIssuer}. Default: a new CA for this cluster alone.
    issuerRef: {}
    # A different issuer may use a different CA, which locks out running clients. To move existing certificates to another
    # issuer, confirm the change by setting this to the issuer's name.
    allowSwitchTo: ""
    # Additional DNS names that clients use to reach the nodes.
    extraDnsNames: []
    clusterDomain: cluster.local

# The text of the access policy, as with --set-file accessPolicy=access.toml. A Job applies it after each installation and
# upgrade. If it is empty, the cluster keeps the policy that it has.
accessPolicy: ""
# Lets the nodes verify the tokens of this Kubernetes cluster's service accounts. Set it to their `iss` claim, usually
# https://kubernetes.default.svc.cluster.local: see kubectl get --raw /.well-known/openid-configuration.
# It may be a list.
kubernetesIssuer: ""
# Other issuers, like {issuer: https://gitlab.example, ca: /etc/gitlab/ca.crt}. `keys` is a URL or a file, and `ca` and
# `token` are files: mount them with extraVolumes. A public issuer needs no entry.
issuers: []

redis:
  enabled: false
  port: 6379
  sentinel:
    enabled: false
    port: 26379
  # The Redis that this cluster replaces.
  upstream:
    # For example rediss://user@redis.example:6379 or redis+sentinel://a:26379,b:26379,c:26379/mymaster, without the password.
    url: ""
    passwordSecret: {name: "", key: password}
    caSecret: {name: "", key: ca.crt}

backup:
  # Enables scheduled backups, which each node writes to a volume.
  enabled: false
  every: 1h
  keep: 24
  # A volume that all pods can write, like {persistentVolumeClaim: {claimName: backups}}. By default each node writes to
  # its data volume, and its backups are lost if that volume is lost.
  volume: {}
  # A CronJob that streams a backup to your command. It does not need backup.enabled.
  cronJob:
    enabled: false
    schedule: "17 * * * *"
    # An image with your upload tool, /bin/sh and date, plus bash if its sh does not support pipefail. Default: the node
    # image.
    image: ""
    # A shell script, like `rclone rcat "s3:backups/$BACKUP_NAME"`. It gets the backup on standard input.
    # It runs with `set -e -o pipefail`.
    command: ""
    # A Secret with a certificate that has the `admin` permission. Default: the operator Secret, which is only renewed
    # automatically if you use cert-manager.
    certSecret: ""
    # A run that takes longer fails, so that the next one can begin.
    activeDeadlineSeconds: 1800
    env: []
    envFrom: []
    volumes: []
    volumeMounts: []
    serviceAccountName: ""
    podLabels: {}
    resources:
      requests: {cpu: 50m, memory: 128Mi}
      limits: {memory: 512Mi}

monitoring:
  # For the Prometheus Operator. An access policy needs a section with the client's certificate, or `metrics = true` in
  # [anybody].
  serviceMonitor:
    enabled: false
    interval: 15s
    labels: {}
  # The rules cover all Holdfast clusters that a Prometheus scrapes, so enable them in one release.
  alerts:
    enabled: false
    labels: {}
  # A ConfigMap for Grafana's sidecar.
  dashboard:
    enabled: false
    labels: {grafana_dashboard: "1"}

networkPolicy:
  enabled: true

# `required`: no two nodes on one machine. `preferred` lets a test cluster run on a single machine.
antiAffinity: required
# How long a new pod must be ready before the next one is replaced.
minReadySeconds: 10
# On OpenShift, set runAsUser, runAsGroup and fsGroup to null. Use --values or --set, because Helm 4.2 ignores a null in a
# parent chart's own values.yaml.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# Any node option can be set as an environment variable, such as {name: HOLDFAST_METRICS_PREFIXES, value: jobs/}.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
