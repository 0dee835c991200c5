apiVersion: batch/v1
kind: CronJob
metadata: {name: cleanup}
spec:
  schedule: "@yearly"
  suspend: true
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: app
            image: {{ .Values.repository }}:{{ .Values.cleanup.tag }}
