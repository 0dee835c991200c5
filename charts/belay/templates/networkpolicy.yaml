{{- if .Values.networkPolicy.install }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "belay.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "belay.podLabels" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
  # Probes come from the node, metrics from wherever Prometheus is.
  - ports:
    - port: health
      protocol: TCP
    {{- if include "belay.webhookPort" . }}
    - port: webhook
      protocol: TCP
    {{- end }}
  egress:
  # The API server, GitHub and registries.
  - ports:
    {{- $ports := .Values.networkPolicy.egressPorts }}
    {{- with (.Values.proxy).url }}
    {{- $ports = append $ports (regexFind ":[0-9]+/?$" . | trimAll ":/" | default (ternary 443 80 (hasPrefix "https:" .))) }}
    {{- end }}
    {{- /* The Pod Identity agent, and GKE's metadata server. */}}
    {{- range concat $ports (get (dict "aws" (list 80) "google" (list 80 988)) (.Values.registry.identity | default "") | default list) }}
    - port: {{ . }}
      protocol: TCP
    {{- end }}
  # Names. The port is that of the pod which answers: 5353 on OpenShift.
  - ports:
    {{- range list 53 5353 }}
    - port: {{ . }}
      protocol: UDP
    - port: {{ . }}
      protocol: TCP
    {{- end }}
{{- end }}
