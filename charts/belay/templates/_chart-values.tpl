{{/*
The values that `kubectl release` needs for its advice, as the JSON of `belay_api::chart_values::ChartValues`. Whoever may
read the operator's Deployment sees them, so nothing secret belongs here.

This is empty if `env` sets one of the same options. The values would then not be what the operator uses, and advice that
repeats a list would drop the variable's entries.
*/}}
{{- define "belay.chartValues" -}}
{{- $options := "WRITE_NAMESPACES|KINDS|MIGRATE_FROM_FIELD_MANAGER|MIGRATIONS|FAILURE_LOGS|ALLOW_HOST|PROXY|NOTIFY_DIR|READ_PULL_SECRETS|REGISTRY_(IDENTITY|MIRROR|CREDENTIALS_FILE|CREDENTIALS_FOR)" -}}
{{- $variables := keys (.Values.env | default dict) | join " " -}}
{{- if not (regexMatch (printf `\bBELAY_(%s)\b` $options) $variables) -}}
{{- $secrets := list -}}
{{- range include "belay.notificationWebhooks" . | fromJsonArray -}}
{{- $secrets = append $secrets .secretName -}}
{{- end -}}
{{- $values := dict
  "annotationPrefix" .Values.annotationPrefix
  "isNamespaced" (eq .Values.scope "namespace")
  "kinds" (include "belay.kinds" . | splitList ",")
  "migrations" (not (empty (.Values.migrations).enabled))
  "failureLogs" (not (empty (.Values.failureLogs).enabled))
  "allowHosts" (.Values.allowHosts | default list)
  "hasProxy" (not (empty (.Values.proxy).url))
  "notificationSecrets" $secrets
  "registry" (include "belay.registryValues" . | fromJson)
-}}
{{- if include "belay.listsNamespaces" . -}}
{{- $_ := set $values "writeNamespaces" .Values.writeNamespaces -}}
{{- end -}}
{{- with .Values.migrateFrom.fieldManager -}}
{{- $_ := set $values "migrateFrom" . -}}
{{- end -}}
{{- toJson $values -}}
{{- end -}}
{{- end -}}

{{- define "belay.registryValues" -}}
{{- $registry := .Values.registry -}}
{{- $rules := list -}}
{{- range ($registry.credentials).for -}}
{{- $parts := splitList "=" . -}}
{{- $rules = append $rules (dict "namespace" (first $parts) "registry" (last $parts | splitList "/" | first)) -}}
{{- end -}}
{{- $values := dict
  "readPullSecrets" (not (empty (include "belay.readPullSecrets" .)))
  "hasOwnLogin" (or (not (empty ($registry.credentials).secretName)) (ne ($registry.identity | default "none") "none"))
  "credentialsFor" $rules
  "mirrored" (keys ($registry.mirrors | default dict) | sortAlpha)
-}}
{{- if and (eq .Values.scope "cluster") (ne (toString $registry.readPullSecrets) "false") -}}
{{- $_ := set $values "pullSecretNamespaces" ($registry.pullSecretNamespaces | default list) -}}
{{- end -}}
{{- if $registry.caSecret.name -}}
{{- $_ := set $values "caSecret" (pick $registry.caSecret "name" "key") -}}
{{- end -}}
{{- toJson $values -}}
{{- end -}}
