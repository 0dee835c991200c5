{{/*
The followed kinds, separated by commas. Without the admission policies, the operator could change every field of every
workload of these kinds, so somebody must then ask for more than Deployments.
*/}}
{{- define "belay.kinds" -}}
{{- if .Values.kinds -}}
{{- join "," .Values.kinds -}}
{{- else if include "belay.admissionPolicy" . -}}
Deployment,StatefulSet,CronJob
{{- else -}}
Deployment
{{- end -}}
{{- end -}}

{{/* The API group and resource of each followed kind, as a JSON list. */}}
{{- define "belay.workloads" -}}
{{- $all := list -}}
{{- range include "belay.kinds" . | splitList "," -}}
{{- $all = append $all (dict "group" (ternary "batch" "apps" (eq . "CronJob")) "resource" (printf "%ss" (lower .))) -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{/* "true" or nothing. RBAC cannot limit the permission to broken pods, so it is never granted without the policy that does. */}}
{{- define "belay.deleteStuckPods" -}}
{{- if (.Values.statefulSets).deleteStuckPods -}}
{{- if not (contains "StatefulSet" (include "belay.kinds" .)) -}}
{{- fail "statefulSets.deleteStuckPods needs StatefulSet in kinds" -}}
{{- end -}}
{{- if not (include "belay.admissionPolicy" .) -}}
{{- fail "statefulSets.deleteStuckPods needs the admission policy, which limits it to unready pods of StatefulSets: set admissionPolicy.install=true" -}}
{{- end -}}
true
{{- end -}}
{{- end -}}
