# Switches on every part of the chart.
image: {repository: registry.example/holdfast, tag: "1.0", pullSecrets: [registry]}
replicas: 1
resources: {limits: {memory: 4Gi}}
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
