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
  # The API server, GitHub, Argo CD, registries and webhooks.
  - ports:
    {{- $ports := .Values.networkPolicy.egressPorts }}
    {{- $urls := list (.Values.proxy).url (.Values.github).url (.Values.argocd).url }}
    {{- /* The addresses of webhooks are secret, but allowHosts names those inside the network. */}}
    {{- if (.Values.notifications).webhooks }}
    {{- range .Values.allowHosts }}
    {{- $urls = append $urls (ternary . (print "https://" .) (contains "://" .)) }}
    {{- end }}
    {{- end }}
    {{- range compact $urls }}
    {{- $ports = append $ports (regexFind ":[0-9]+$" (urlParse .).host | trimPrefix ":" | default (ternary 443 80 (hasPrefix "https:" .))) }}
    {{- end }}
    {{- /* A policy sees the port of the pod, to which Argo CD's Service forwards. */}}
    {{- if (.Values.argocd).url }}
    {{- $ports = append $ports 8080 }}
    {{- end }}
    {{- /* The Pod Identity agent, and GKE's metadata server. */}}
    {{- range concat $ports (get (dict "aws" (list 80) "google" (list 80 988)) (.Values.registry.identity | default "") | default list) | toStrings | uniq }}
    - port: {{ . }}
      protocol: TCP
    {{- end }}
  # DNS. The policy applies to the DNS pod's port, which is 5353 on OpenShift.
  - ports:
    {{- range list 53 5353 }}
    - port: {{ . }}
      protocol: UDP
    - port: {{ . }}
      protocol: TCP
    {{- end }}
{{- end }}
