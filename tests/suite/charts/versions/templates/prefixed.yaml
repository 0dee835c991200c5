{{ include "versions.head" "prefixed" }}
        image: {{ .Values.prefixed.image.repository }}:v{{ .Values.prefixed.image.tag | default .Chart.AppVersion }}
