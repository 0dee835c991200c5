{{/* The annotations of every member. */}}
{{- define "application.belay" -}}
belay.dev/repo: {{ .Values.repo }}
belay.dev/group: {{ .Release.Name }}
belay.dev/before: migrate
belay.dev/bake: {{ .Values.bake }}
{{- end -}}

{{/* The one container of a pod. Takes the chart's context and the program's argument. */}}
{{- define "application.containers" -}}
{{- $values := (first .).Values -}}
containers:
- name: app
  image: {{ $values.image }}
  args: [{{ last . }}]
  env:
  - {name: LOG_LEVEL, value: {{ $values.logLevel }}}
{{- end -}}
