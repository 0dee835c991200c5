{{/*
The operator's rules for the namespaces that it follows, used by both the Role and the ClusterRole.
Workloads are never created, updated or deleted: without `create`, server-side apply cannot bring back a Deployment
that somebody deleted.
*/}}
{{- define "belay.targetRules" -}}
{{- range include "belay.workloads" . | fromJsonArray -}}
- apiGroups: [{{ .group }}]
  resources: [{{ .resource }}]
  verbs: [get, list, watch, patch]
{{ end -}}
- apiGroups: [apps]
  resources: [replicasets]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch{{ if include "belay.deleteStuckPods" . }}, delete{{ end }}]
{{- if (.Values.failureLogs).enabled }}
- apiGroups: [""]
  resources: [pods/log]
  verbs: [get]
{{- end }}
# Annotations pause a ScaledObject, and its HPA shows that the pause has taken effect.
- apiGroups: [keda.sh]
  resources: [scaledobjects]
  verbs: [get, list, watch, patch]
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
  verbs: [list, watch, create]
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
  verbs: [get, create, patch]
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
