{{- define "written.image" -}}
{{ .Values.repository }}{{ if .Values.digest }}@{{ .Values.digest }}{{ else }}:{{ .Values.tag | default .Chart.AppVersion }}{{ end }}
{{- end }}
