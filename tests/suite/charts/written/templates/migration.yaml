apiVersion: batch/v1
kind: Job
metadata: {name: migration, annotations: {helm.sh/hook: post-upgrade}}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: app
        image: {{ .Values.repository }}:{{ .Values.migration.tag }}
