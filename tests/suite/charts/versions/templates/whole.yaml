{{ include "versions.head" "whole" }}
        image: {{ .Values.wholeImage }}
