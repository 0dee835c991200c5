{{/* Name of the Deployment, the roles and the Lease. */}}
{{- define "belay.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride -}}
{{- else if contains "belay" .Release.Name -}}
{{- printf "%s-operator" .Release.Name | trunc 63 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-belay-operator" .Release.Name | trunc 63 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{/*
Name of cluster-scoped objects. It includes the namespace, because releases in two namespaces can have the same name.
Neither part can contain a colon, so the result is unique.
*/}}
{{- define "belay.clusterWideName" -}}
{{- printf "%s:%s" .Release.Namespace (include "belay.fullname" .) -}}
{{- end -}}

{{- define "belay.serviceAccountName" -}}
{{- .Values.serviceAccount.name | default (include "belay.fullname" .) -}}
{{- end -}}

{{/* Labels of all pods, including the uninstall hook's. */}}
{{- define "belay.podLabels" -}}
app.kubernetes.io/name: belay
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* These must never change, because a Deployment's selector is immutable. */}}
{{- define "belay.selectorLabels" -}}
{{ include "belay.podLabels" . }}
app.kubernetes.io/component: operator
{{- end -}}

{{- define "belay.labels" -}}
{{ include "belay.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/part-of: belay
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{/* Name of the uninstall hook's objects. A Job's name is limited to 63 characters. */}}
{{- define "belay.releaseName" -}}
{{- printf "%s-release-pauses" (include "belay.fullname" . | trunc 48 | trimSuffix "-") -}}
{{- end -}}

{{- define "belay.releaseAccountName" -}}
{{- if .Values.serviceAccount.create -}}
{{- include "belay.releaseName" . -}}
{{- else -}}
{{- .Values.serviceAccount.name -}}
{{- end -}}
{{- end -}}

{{/* A separate component label, so that the operator's Deployment does not select the Job's pod. */}}
{{- define "belay.releaseLabels" -}}
{{ include "belay.podLabels" . }}
app.kubernetes.io/component: release-pauses
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/part-of: belay
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{/* Hook annotations with the weight `.`. Helm creates lower weights first. */}}
{{- define "belay.releaseHook" -}}
helm.sh/hook: pre-delete
helm.sh/hook-weight: {{ . | quote }}
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end -}}

{{/*
"true" if the values name the image that `cargo xtask dist` has recorded in the chart's annotations. Its digest and
architecture are no default values, because those would also apply to an image that the user names.
*/}}
{{- define "belay.usesPackedImage" -}}
{{- $repository := index (.Chart.Annotations | default dict) "pushed-to" | default "localhost/belay-operator" -}}
{{- if and (not .Values.image.digest) (not .Values.image.tag) (eq .Values.image.repository $repository) -}}true{{- end -}}
{{- end -}}

{{- define "belay.nodeSelector" -}}
{{- $selector := deepCopy (.Values.nodeSelector | default dict) -}}
{{- $architecture := index (.Chart.Annotations | default dict) "image-architecture" -}}
{{- if and $architecture (include "belay.usesPackedImage" .) -}}
{{- $selector = merge $selector (dict "kubernetes.io/arch" $architecture) -}}
{{- end -}}
{{- with $selector -}}{{ toYaml . }}{{- end -}}
{{- end -}}

{{- define "belay.image" -}}
{{- $packed := .Chart.Annotations | default dict -}}
{{- $digest := .Values.image.digest -}}
{{- if and (index $packed "pushed-to") (include "belay.usesPackedImage" .) -}}
{{- $digest = index $packed "image-digest" -}}
{{- end -}}
{{- $image := printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) -}}
{{- if $digest -}}
{{- printf "%s@%s" $image $digest -}}
{{- else -}}
{{- $image -}}
{{- end -}}
{{- end -}}

{{/* Drops null IDs, which only some versions of Helm do themselves. */}}
{{- define "belay.podSecurityContext" -}}
{{- $set := dict -}}
{{- range $key, $value := .Values.podSecurityContext -}}
{{- if not (kindIs "invalid" $value) -}}{{- $_ := set $set $key $value -}}{{- end -}}
{{- end -}}
{{- toYaml $set -}}
{{- end -}}

{{/* "true" or empty. `helm template`, as in Argo CD, may know the cluster's APIs, but not its version's suffix. */}}
{{- define "belay.isGKE" -}}
{{- if or (contains "-gke" .Capabilities.KubeVersion.Version) (.Capabilities.APIVersions.Has "networking.gke.io/v1") -}}true{{- end -}}
{{- end -}}

{{/* Empty if the webhook is off. */}}
{{- define "belay.webhookPort" -}}
{{- if (.Values.webhook).secretName -}}{{ .Values.webhook.port | default 8082 }}{{- end -}}
{{- end -}}

{{/* "true" or empty. */}}
{{- define "belay.readPullSecrets" -}}
{{- if kindIs "bool" .Values.registry.readPullSecrets -}}
{{- if .Values.registry.readPullSecrets -}}true{{- end -}}
{{- else if or (eq .Values.scope "namespace") .Values.registry.pullSecretNamespaces -}}true{{- end -}}
{{- end -}}

{{/* Rejects each of `.entries` that does not match `.pattern`, and says what to write instead. */}}
{{- define "belay.validateEntries" -}}
{{- range .entries -}}
{{- if not (regexMatch $.pattern .) -}}
{{- fail (printf "%s has the entry %q: write %s" $.name . $.form) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "belay.validateLists" -}}
{{- $namespaces := dict "pattern" "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$" "form" "the name of one namespace, without wildcards, as in shop" -}}
{{- include "belay.validateEntries" (merge (dict "name" "writeNamespaces" "entries" .Values.writeNamespaces) $namespaces) -}}
{{- include "belay.validateEntries" (merge (dict "name" "registry.pullSecretNamespaces" "entries" .Values.registry.pullSecretNamespaces) $namespaces) -}}
{{- range (.Values.notifications).webhooks -}}
{{- include "belay.validateEntries" (merge (dict "name" "a webhook's namespaces" "entries" .namespaces) $namespaces) -}}
{{- end -}}
{{- $images := `((([A-Za-z0-9-]+\.)+[A-Za-z0-9-]+|localhost)(:[0-9]+)?|[A-Za-z0-9-]+:[0-9]+)(/[a-z0-9][-._a-z0-9]*)*` -}}
{{- include "belay.validateEntries" (dict "name" "registry.allow" "entries" .Values.registry.allow "pattern" (printf "^%s$" $images)
  "form" "a registry's host and perhaps a path, without wildcards, as in ghcr.io/acme") -}}
{{- include "belay.validateEntries" (dict "name" "registry.credentials.for" "entries" (.Values.registry.credentials).for "pattern" (printf `^[-*?a-z0-9]+=%s(/\*)?$` $images)
  "form" "the namespace, an equals sign, and a registry's host and perhaps a path, as in team-*=ghcr.io/acme") -}}
{{- include "belay.validateEntries" (dict "name" "allowHosts" "entries" .Values.allowHosts "pattern" `^(https?://)?([-.A-Za-z0-9]+|\[[0-9a-fA-F:.]+\])(:[0-9]+)?$`
  "form" "one host and perhaps its port, as in registry.corp:443 or http://registry.corp:5000") -}}
{{- end -}}

{{/* Rejects invalid combinations of values. The schema checks single values, unless its pattern would explain nothing. */}}
{{- define "belay.validate" -}}
{{- include "belay.validateSecrets" . -}}
{{- include "belay.validateLists" . -}}
{{- if and (eq .Values.scope "namespace") (include "belay.listsNamespaces" .) -}}
{{- fail "writeNamespaces needs scope=cluster: with scope=namespace, Belay changes only its own namespace, so remove the list" -}}
{{- end -}}
{{- range $name := list "allowRepos" "allowDeployments" -}}
{{- range get $.Values $name | default list -}}
{{- if or (contains "**" .) (not (regexMatch "^[-_.*?A-Za-z0-9]+=[-_.*?A-Za-z0-9]+/[-_.*?A-Za-z0-9]+$" .)) -}}
{{- fail (printf "%s has the entry %q: write the namespace, an equals sign and the repository, as in shop=acme/web or shop=acme/*" $name .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- range .Values.registry.pullSecretNamespaces -}}
{{- if not (include "belay.readPullSecrets" $) -}}
{{- fail "registry.pullSecretNamespaces has no effect while registry.readPullSecrets is false: set that to true, or empty the list" -}}
{{- end -}}
{{- if and (eq $.Values.scope "namespace") (ne . $.Release.Namespace) -}}
{{- fail (printf "registry.pullSecretNamespaces lists %s, but with scope=namespace only %s is watched" . $.Release.Namespace) -}}
{{- end -}}
{{- end -}}
{{- if ne (empty (.Values.github.app).id) (empty ((.Values.github.app).keySecret).name) -}}
{{- fail "a GitHub App needs both github.app.id and github.app.keySecret.name" -}}
{{- end -}}
{{- if and (.Values.github.app).id .Values.github.tokenSecret.name -}}
{{- fail "github.app replaces the token: set github.tokenSecret.name to an empty string" -}}
{{- end -}}
{{- with (.Values.proxy).url -}}
{{- if not (regexMatch "^https?://[^ @/?#]+/?$" .) -}}
{{- fail "proxy.url must be http://HOST:PORT or https://HOST:PORT; a user and password belong in proxy.credentialsSecret" -}}
{{- end -}}
{{- if not (or $.Values.registry.allow $.Values.registry.mirrors ($.Values.registry.credentials).for $.Values.allowHosts) -}}
{{- fail "proxy.url needs registry.allow: only named registries are asked through a proxy" -}}
{{- end -}}
{{- end -}}
{{- if and (.Values.webhook).secretName (gt (int .Values.replicas) 1) -}}
{{- fail "webhook.secretName needs replicas=1: the standby would get half of the deliveries" -}}
{{- end -}}
{{- if and (eq .Values.scope "cluster") (not .Values.rbac.clusterWide) -}}
{{- fail "scope=cluster needs rbac.clusterWide=true: without a ClusterRole the operator sees no workload; use scope=namespace where only one namespace may be written" -}}
{{- end -}}
{{- if and (not .Values.serviceAccount.create) (not .Values.serviceAccount.name) -}}
{{- fail "serviceAccount.create=false needs serviceAccount.name: otherwise the roles are bound to an account that does not exist" -}}
{{- end -}}
{{- if eq (include "belay.serviceAccountName" .) "default" -}}
{{- fail "serviceAccount.name may not be default: every pod of the namespace that names no account would get the operator's permissions" -}}
{{- end -}}
{{- if and .Values.github.caSecret.name (hasPrefix "http:" .Values.github.url) -}}
{{- fail (printf "github.caSecret needs an https address: github.url=%s uses no certificate" .Values.github.url) -}}
{{- end -}}
{{- if and (hasPrefix "http:" .Values.github.url) (not (regexMatch "^http://(127\\.[0-9.]+|localhost|\\[::1\\])(:[0-9]+)?(/|$)" .Values.github.url)) -}}
{{- $origin := regexFind "^http://[^/]+" .Values.github.url -}}
{{- if not (or (has $origin .Values.allowHosts) (has (printf "%s:80" $origin) .Values.allowHosts)) -}}
{{- fail (printf "github.url=%s is without TLS, and a token would be sent in clear text: use https, or name %s in allowHosts" .Values.github.url $origin) -}}
{{- end -}}
{{- end -}}
{{- if eq .Values.migrateFrom.fieldManager .Values.fieldManager -}}
{{- fail (printf "migrateFrom.fieldManager=%s is the operator's own fieldManager: name that of the operator which Belay replaces" .Values.fieldManager) -}}
{{- end -}}
{{- if eq .Values.scope "namespace" -}}
{{- range .Values.allowRepos -}}
{{- $namespace := index (splitList "=" .) 0 -}}
{{- if and (not (contains "*" $namespace)) (not (contains "?" $namespace)) (ne $namespace $.Release.Namespace) -}}
{{- fail (printf "allowRepos: %s is for namespace %s, and with scope=namespace only %s is watched" . $namespace $.Release.Namespace) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
