{{ include "versions.head" "worker" }}
        image: {{ .Values.worker.image.repository }}:{{ default .Chart.AppVersion .Values.worker.image.tag }}
