apiVersion: batch/v1
kind: Job
metadata: {name: db-migrate-hook, annotations: {helm.sh/hook: post-upgrade}}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: app
        image: {{ .Values.repository }}:{{ .Values.migration.tag }}
