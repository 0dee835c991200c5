{{- /*
Rights that no Role can give: to look at Belay's own CRDs, whose version is compared at start, and at nodes. With scope
cluster also all that has to do with workloads.
*/ -}}
{{- if .Values.rbac.clusterWide -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "belay.clusterWideName" . | quote }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
rules:
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames:
  - automatedrollbackpolicies.belay.dev
  - releases.belay.dev
  - releasetargets.belay.dev
  - rollbacks.belay.dev
  verbs: [get]
{{- if .Values.rbac.nodes }}
- apiGroups: [""]
  resources: [nodes]
  verbs: [list, watch]
{{- end }}
{{- if (.Values.analysis).enabled }}
- apiGroups: [argoproj.io]
  resources: [clusteranalysistemplates]
  verbs: [list]
{{- end }}
{{- if eq .Values.scope "cluster" }}
{{ include "belay.targetRules" . }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "belay.clusterWideName" . | quote }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "belay.clusterWideName" . | quote }}
subjects:
- kind: ServiceAccount
  name: {{ include "belay.serviceAccountName" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
{{- if and (eq .Values.scope "cluster") (include "belay.readPullSecrets" .) }}
{{ include "belay.roleInNamespaces" (dict "root" . "suffix" "pull-secrets" "rules" "belay.pullSecretRules" "namespaces" .Values.registry.pullSecretNamespaces) }}
{{- end }}
{{- if include "belay.listsNamespaces" . }}
{{ include "belay.roleInNamespaces" (dict "root" . "suffix" "write" "rules" "belay.writeRules" "namespaces" .Values.writeNamespaces) }}
{{- end }}
