# Switches on every part of the chart.
image: {repository: registry.example/holdfast, tag: "1.0", pullSecrets: [registry]}
replicas: 1
leaderPriorities: {"0": -1}
issuers: [{issuer: https://public.example}, {issuer: https://private.example, ca: /etc/holdfast-certs/ca.crt}]
resources: {limits: {memory: 4Gi}}
jobs: {resources: {limits: {cpu: 1}}, podLabels: {mesh: skip}, podAnnotations: {mesh.example/inject: "false"}}
storage: {size: 20Gi, className: fast}
tls:
  certManager: {enabled: true, extraDnsNames: [locks.example]}
accessPolicy: |
  # Neither {{ this }} nor "that": is markup.
  [billing]
  certificates = ["client"]
  hold = ["invoices/*"]
redis: {enabled: true, sentinel: {enabled: true}}
backup:
  enabled: true
  volume: {persistentVolumeClaim: {claimName: backups}}
  cronJob:
    enabled: true
    command: cat >"/copies/$BACKUP_NAME"
    env: [{name: TZ, value: UTC}]
    volumes: [{name: copies, persistentVolumeClaim: {claimName: copies}}]
    volumeMounts: [{name: copies, mountPath: /copies}]
    serviceAccountName: backups
    podLabels: {team: platform}
monitoring:
  serviceMonitor: {enabled: true, labels: {release: prometheus}}
  alerts: {enabled: true}
  dashboard: {enabled: true}
antiAffinity: preferred
nodeSelector: {disk: ssd}
tolerations: [{key: locks, operator: Exists}]
podLabels: {team: platform}
podAnnotations: {owner: platform}
extraEnv: [{name: HOLDFAST_METRICS_PREFIXES, value: invoices/}]
extraVolumes: [{name: extra, emptyDir: {}}]
extraVolumeMounts: [{name: extra, mountPath: /extra}]
