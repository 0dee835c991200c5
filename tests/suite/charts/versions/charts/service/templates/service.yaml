{{- $fallback := ternary .Values.global.imageTag .Chart.AppVersion .Values.followsGlobal -}}
{{ include "versions.head" .Chart.Name }}
        image: {{ .Values.image.repository }}:{{ .Values.image.tag | default $fallback }}
