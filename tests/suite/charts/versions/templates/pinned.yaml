{{ include "versions.head" "pinned" }}
        {{- with .Values.pinned.image }}
        image: {{ .registry }}/{{ .repository }}:{{ .tag }}{{ if .sha }}@sha256:{{ .sha }}{{ end }}
        {{- end }}
