{{ include "versions.head" "flavoured" }}
        image: {{ include "versions.flavoured" . }}
