{{- define "matrix.job" -}}
# Complete at once.
completions: 0
template:
  spec:
    restartPolicy: Never
    containers:
    - name: app
      image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
    - name: tools
      image: {{ .Values.image.repository }}:tools-7
{{- end }}
{{- if .Values.jobs }}
apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
  annotations:
    helm.sh/hook: {{ .Values.migrateAt | default "pre-upgrade" }}
spec:
  {{- include "matrix.job" . | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: seed
spec:
  {{- include "matrix.job" . | nindent 2 }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: nightly
spec:
  schedule: 0 0 * * *
  jobTemplate:
    spec:
      {{- include "matrix.job" . | nindent 6 }}
{{- end }}
