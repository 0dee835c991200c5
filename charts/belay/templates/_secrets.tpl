{{/*
The GitHub token and the addresses of webhooks come from existing Secrets, or from the values. For those in the values,
the chart creates Secrets, so the operator reads both in the same way. No template may print them anywhere else.
*/}}

{{/* The Secret with the GitHub token, as JSON with `name` and `key`. Without a token, the name is empty. */}}
{{- define "belay.githubTokenSecret" -}}
{{- if .Values.github.token -}}
{{- dict "name" (printf "%s-github-token" (include "belay.fullname" .)) "key" "token" | toJson -}}
{{- else -}}
{{- .Values.github.tokenSecret | toJson -}}
{{- end -}}
{{- end -}}

{{/* The webhooks for notifications as a JSON array, in which each has its `secretName`. */}}
{{- define "belay.notificationWebhooks" -}}
{{- $webhooks := list -}}
{{- range $index, $webhook := (.Values.notifications).webhooks -}}
{{- $name := $webhook.secretName | default (printf "%s-notify-%d" (include "belay.fullname" $) $index) -}}
{{- $webhooks = append $webhooks (set (deepCopy $webhook) "secretName" $name) -}}
{{- end -}}
{{- toJson $webhooks -}}
{{- end -}}

{{/* The Secrets that the chart creates, as JSON: the data of each by its name. */}}
{{- define "belay.ownSecrets" -}}
{{- $secrets := dict -}}
{{- with .Values.github.token -}}
{{- $_ := set $secrets (include "belay.githubTokenSecret" $ | fromJson).name (dict "token" .) -}}
{{- end -}}
{{- range include "belay.notificationWebhooks" . | fromJsonArray -}}
{{- if .url -}}
{{- $_ := set $secrets .secretName (dict "url" .url) -}}
{{- end -}}
{{- end -}}
{{- toJson $secrets -}}
{{- end -}}

{{/* The schema does not check these values, because its errors would print them. */}}
{{- define "belay.validateSecrets" -}}
{{- if and .Values.github.token (or .Values.github.tokenSecret.name (.Values.github.app).id) -}}
{{- fail "github.token cannot be combined with github.tokenSecret.name or github.app: set the one that you do not want to an empty string" -}}
{{- end -}}
{{- range $index, $webhook := (.Values.notifications).webhooks -}}
{{- if eq (empty $webhook.secretName) (empty $webhook.url) -}}
{{- fail (printf "notifications.webhooks[%d] needs either secretName or url, and cannot have both" $index) -}}
{{- end -}}
{{- if and $webhook.url (not (regexMatch "^https?://[^\\s@/?#]+([/?]\\S*)?$" (trim $webhook.url))) -}}
{{- fail (printf "notifications.webhooks[%d].url must be an address such as https://HOST/PATH, without a user or password" $index) -}}
{{- end -}}
{{- end -}}
{{- end -}}
