{{/*
The operator's rules for the namespaces that it follows, used by both the Role and the ClusterRole.
Workloads are never created, updated or deleted: without `create`, server-side apply cannot bring back a Deployment
that somebody deleted. With writeNamespaces, the rights of "belay.writeRules" are left out.
*/}}
{{- define "belay.targetRules" -}}
{{- $writes := not (include "belay.listsNamespaces" .) -}}
{{- range include "belay.workloads" . | fromJsonArray -}}
- apiGroups: [{{ .group }}]
  resources: [{{ .resource }}]
  verbs: [get, list, watch{{ if $writes }}, patch{{ end }}]
{{ end -}}
- apiGroups: [apps]
  resources: [replicasets]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch{{ if and $writes (include "belay.deleteStuckPods" .) }}, delete{{ end }}]
{{- if and $writes (.Values.failureLogs).enabled }}
- apiGroups: [""]
  resources: [pods/log]
  verbs: [get]
{{- end }}
# Annotations pause a ScaledObject, and its HPA shows that the pause has taken effect.
- apiGroups: [keda.sh]
  resources: [scaledobjects]
  verbs: [get, list, watch{{ if $writes }}, patch{{ end }}]
- apiGroups: [autoscaling]
  resources: [horizontalpodautoscalers]
  verbs: [get]
- apiGroups: [belay.dev]
  resources: [releases, releasetargets, rollbacks]
  verbs: [list, watch, create, patch, delete]
- apiGroups: [belay.dev]
  resources: [releases/status, rollbacks/status, releasetargets/status, automatedrollbackpolicies/status]
  verbs: [update]
- apiGroups: [belay.dev]
  resources: [automatedrollbackpolicies]
  verbs: [list, watch]
{{- if (.Values.analysis).enabled }}
- apiGroups: [argoproj.io]
  resources: [analysisruns]
  verbs: [list, watch{{ if $writes }}, create{{ end }}]
- apiGroups: [argoproj.io]
  resources: [analysistemplates]
  verbs: [list]
{{- end }}
{{- if (.Values.migrations).enabled }}
# A migration's Job is created suspended from a CronJob, and a patch starts it. It is deleted with its Release.
- apiGroups: [batch]
  resources: [cronjobs]
  verbs: [get]
- apiGroups: [batch]
  resources: [jobs]
  verbs: [get{{ if $writes }}, create, patch{{ end }}]
# Only a Job's events say why its pod was refused.
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [list]
{{- end }}
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
# For the namespace's release-limit annotation.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
# To check whether another operator that claims a target is still running.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get]
{{- end -}}

{{/* "true" if writeNamespaces is a list, even an empty one. */}}
{{- define "belay.listsNamespaces" -}}
{{- if kindIs "slice" .Values.writeNamespaces -}}true{{- end -}}
{{- end -}}

{{/*
"true" or empty. The role edit may set any image anyway, but a Rollback through GitHub or Argo CD can deploy more than that.
*/}}
{{- define "belay.editCanRollback" -}}
{{- if kindIs "bool" .Values.rbac.editCanRollback -}}
{{- if .Values.rbac.editCanRollback -}}true{{- end -}}
{{- else if not (or .Values.allowDeployments (.Values.argocd).url) -}}true{{- end -}}
{{- end -}}

{{/* The rights that the operator gets only in writeNamespaces. */}}
{{- define "belay.writeRules" -}}
{{- range include "belay.workloads" . | fromJsonArray -}}
- apiGroups: [{{ .group }}]
  resources: [{{ .resource }}]
  verbs: [patch]
{{ end -}}
- apiGroups: [keda.sh]
  resources: [scaledobjects]
  verbs: [patch]
{{- if include "belay.deleteStuckPods" . }}
- apiGroups: [""]
  resources: [pods]
  verbs: [delete]
{{- end }}
{{- if (.Values.failureLogs).enabled }}
- apiGroups: [""]
  resources: [pods/log]
  verbs: [get]
{{- end }}
{{- if (.Values.analysis).enabled }}
- apiGroups: [argoproj.io]
  resources: [analysisruns]
  verbs: [create]
{{- end }}
{{- if (.Values.migrations).enabled }}
- apiGroups: [batch]
  resources: [jobs]
  verbs: [create, patch]
{{- end }}
{{- end -}}

{{/* Rules for the uninstall hook, which removes KEDA pauses. */}}
{{- define "belay.releaseRules" -}}
- apiGroups: [keda.sh]
  resources: [scaledobjects]
  verbs: [list, patch]
{{- end -}}

{{/* Pull secrets are read by name, as the kubelet does, and never listed. */}}
{{- define "belay.pullSecretRules" -}}
- apiGroups: [""]
  resources: [secrets, serviceaccounts]
  verbs: [get]
{{- end -}}

{{/* A ClusterRole with the template `.rules`, and a RoleBinding to it in each of `.namespaces`. */}}
{{- define "belay.roleInNamespaces" -}}
---
# This role applies only in the namespaces that have a RoleBinding to it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "belay.clusterWideName" $.root }}:{{ $.suffix }}
  labels:
    {{- include "belay.labels" $.root | nindent 4 }}
rules:
{{ include .rules $.root }}
{{- range .namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "belay.clusterWideName" $.root }}:{{ $.suffix }}
  namespace: {{ . | quote }}
  labels:
    {{- include "belay.labels" $.root | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "belay.clusterWideName" $.root }}:{{ $.suffix }}
subjects:
- kind: ServiceAccount
  name: {{ include "belay.serviceAccountName" $.root | quote }}
  namespace: {{ $.root.Release.Namespace | quote }}
{{- end }}
{{- end -}}
