{{- if include "belay.webhookPort" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "belay.fullname" . | trunc 55 | trimSuffix "-" }}-webhook
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "belay.selectorLabels" . | nindent 4 }}
  ports:
  - name: webhook
    port: {{ include "belay.webhookPort" . }}
    targetPort: webhook
    protocol: TCP
{{- end }}
