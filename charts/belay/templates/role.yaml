{{- /* Rights in the release's namespace: the operator's own Lease, and with scope namespace all the rest. */ -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "belay.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
rules:
# RBAC cannot limit `create` to a resource name.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [{{ include "belay.fullname" . | quote }}]
  verbs: [get, update]
{{- if eq .Values.scope "namespace" }}
{{ include "belay.targetRules" . }}
{{- if include "belay.readPullSecrets" . }}
{{ include "belay.pullSecretRules" . }}
{{- end }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "belay.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "belay.fullname" . | quote }}
subjects:
- kind: ServiceAccount
  name: {{ include "belay.serviceAccountName" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
