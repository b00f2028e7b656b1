{{- if (.Values.backup.cronJob).enabled }}
{{- $name := include "holdfast.name" . }}
{{- $job := .Values.backup.cronJob }}
{{- $hasTls := ne .Values.tls.mode "none" }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  labels: {{ include "holdfast.selector" . }}
spec:
  schedule: {{ quote $job.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: {{ int $job.activeDeadlineSeconds }}
      template:
        metadata:
          labels: {{ include "holdfast.jobLabels" (list . "backup" $job.podLabels) }}
          annotations: {{ include "holdfast.jobAnnotations" . }}
        spec:
          {{- include "holdfast.podSettings" . | nindent 10 }}
          {{- with $job.serviceAccountName }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          restartPolicy: Never
          # Download and verify the backup before uploading it. A direct pipe could store a truncated backup.
          initContainers:
            - name: backup
              args: [cluster, backup, /scratch/backup]
              {{- include "holdfast.clientSettings" (list . "60s") | nindent 14 }}
              volumeMounts:
                - {name: scratch, mountPath: /scratch}
                {{- if $hasTls }}
                - {name: certs, mountPath: /etc/holdfast-certs, readOnly: true}
                {{- end }}
          containers:
            - name: upload
              image: {{ $job.image | default (include "holdfast.image" .) | quote }}
              {{- include "holdfast.confinement" . | nindent 14 }}
              command: [/bin/sh, -ec]
              args:
                - |
                  now=$(date -u +%Y%m%dT%H%M%SZ)
                  export BACKUP_NAME="{{ $name }}-$now.hfbackup" BACKUP_FILE=/scratch/backup
                  for shell in sh 'bash --posix'; do
                    if $shell -o pipefail -c : 2>/dev/null; then exec $shell -e -o pipefail -c "$1" <"$BACKUP_FILE"; fi
                  done
                  echo 'No backup was stored: without pipefail, a failed upload could be reported as successful.' \
                    'Set backup.cronJob.image to an image that has bash, or whose sh has pipefail.' >&2
                  exit 1
                - upload
                {{- /* Kubernetes turns $$ into $. */}}
                - {{ $job.command | replace "$$" "$$$$" | toJson }}
              env:
                - {name: HOME, value: /tmp}
                {{- with $job.env }}
                {{- toYaml . | nindent 16 }}
                {{- end }}
              envFrom: {{ toJson $job.envFrom }}
              resources: {{ toJson $job.resources }}
              volumeMounts:
                - {name: scratch, mountPath: /scratch, readOnly: true}
                - {name: tmp, mountPath: /tmp}
                {{- with $job.volumeMounts }}
                {{- toYaml . | nindent 16 }}
                {{- end }}
          volumes:
            - {name: scratch, emptyDir: {}}
            - {name: tmp, emptyDir: {}}
            {{- if $hasTls }}
            - name: certs
              secret: {secretName: {{ $job.certSecret | default (include "holdfast.secret" (list . "operator")) }}, defaultMode: 0440}
            {{- end }}
            {{- with $job.volumes }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
{{- end }}
