{{- if include "belay.webhookPort" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "belay.fullname" . | trunc 55 | trimSuffix "-" }}-webhook
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  # AKS's safeguards refuse two Services with one selector. Only the operator's pod has this port.
  selector:
    {{- include "belay.podLabels" . | nindent 4 }}
  ports:
  - name: webhook
    port: {{ include "belay.webhookPort" . }}
    targetPort: webhook
    protocol: TCP
{{- end }}
