{{/* A Deployment up to its container's name. */}}
{{- define "versions.head" -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ . }}
spec:
  replicas: 0
  selector:
    matchLabels: {app: {{ . }}}
  template:
    metadata:
      labels: {app: {{ . }}}
    spec:
      containers:
      - name: app
{{- end }}

{{- define "versions.flavoured" -}}
{{- if .Values.flavoured.image.tag -}}
{{- printf "%s:%s" .Values.flavoured.image.repository .Values.flavoured.image.tag -}}
{{- else -}}
{{- printf "%s:%s-%s" .Values.flavoured.image.repository .Chart.AppVersion .Values.flavoured.image.flavour -}}
{{- end -}}
{{- end }}
