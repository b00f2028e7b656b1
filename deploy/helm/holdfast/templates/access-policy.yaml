{{- if .Values.accessPolicy }}
{{- $name := include "holdfast.name" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-access
  labels: {{ include "holdfast.selector" . }}
data:
  access.toml: {{ toJson .Values.accessPolicy }}
---
# The policy is replicated state, so an operator applies it through the API.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-access
  labels: {{ include "holdfast.selector" . }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 3
  template:
    metadata:
      # With the nodes' label, the Services and the disruption budget would count this pod.
      labels: {{ include "holdfast.jobLabels" (list . "access" dict) }}
      # A finished Job does not run again. With the checksum, `kubectl apply` fails instead of ignoring a changed policy.
      annotations: {{ merge (dict "checksum/policy" (sha256sum .Values.accessPolicy)) (include "holdfast.jobAnnotations" . | fromJson) | toJson }}
    spec:
      {{- include "holdfast.podSettings" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: apply
          args: [access, apply, /etc/holdfast/access.toml]
          {{- include "holdfast.clientSettings" (list . "60s") | nindent 10 }}
          volumeMounts:
            - {name: policy, mountPath: /etc/holdfast, readOnly: true}
            - {name: certs, mountPath: /etc/holdfast-certs, readOnly: true}
      volumes:
        - name: policy
          configMap: {name: {{ $name }}-access}
        - name: certs
          secret: {secretName: {{ include "holdfast.secret" (list . "operator") }}, defaultMode: 0440}
{{- end }}
