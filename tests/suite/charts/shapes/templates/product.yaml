{{- if .Values.product }}
{{- $folder := dir .Values.repository }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: files
spec:
  selector: {matchLabels: {app: files}}
  template:
    metadata:
      labels: {app: files}
      annotations: {{ toJson (get .Values.annotationsOf "files" | default dict) }}
    spec:
      containers:
      - {name: store, image: "{{ $folder }}/store:{{ .Values.tag }}"}
      - name: control
        image: "{{ $folder }}/control:{{ .Values.tag }}"
        args: ["--runner={{ $folder }}/runner:{{ .Values.tag }}"]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: scanner
spec:
  serviceName: scanner
  selector: {matchLabels: {app: scanner}}
  template:
    metadata:
      labels: {app: scanner}
      annotations: {{ toJson (get .Values.annotationsOf "scanner" | default dict) }}
    spec:
      containers:
      - {name: scanner, image: "{{ $folder }}/scanner:{{ .Values.tag }}"}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: cleanup
spec:
  schedule: "0 0 1 1 *"
  suspend: true
  jobTemplate:
    spec:
      template:
        metadata:
          annotations: {{ toJson (get .Values.annotationsOf "cleanup" | default dict) }}
        spec:
          restartPolicy: Never
          containers:
          - {name: cleanup, image: "{{ .Values.repository }}:{{ .Values.tag }}"}
{{- end }}
