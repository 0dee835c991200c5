{{/*
"true" if the cluster serves validating policies, otherwise empty. Only a list of APIs that came from a cluster has kinds, so
a plain `helm template` assumes that it does.
*/}}
{{- define "belay.servesValidatingPolicies" -}}
{{- $served := .Capabilities.APIVersions -}}
{{- if or ($served.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy") (not ($served.Has "apps/v1/Deployment")) -}}true{{- end -}}
{{- end -}}

{{/* "true" if the policies are installed, otherwise empty. */}}
{{- define "belay.admissionPolicy" -}}
{{- if kindIs "bool" .Values.admissionPolicy.install -}}
{{- if .Values.admissionPolicy.install -}}true{{- end -}}
{{- else if and (include "belay.servesValidatingPolicies" .) .Values.rbac.clusterWide -}}true{{- end -}}
{{- end -}}

{{/*
CEL: the maps `a` and `b` are equal, except at keys `k` that satisfy `allowed`. Avoids `transformMap`, which servers
before 1.33 reject.
*/}}
{{- define "belay.equalMaps" -}}
{{ .a }}.all(k, {{ .allowed }} || (k in {{ .b }} && {{ .a }}[k] == {{ .b }}[k])) && {{ .b }}.all(k, {{ .allowed }} || k in {{ .a }})
{{- end -}}

{{/* CEL: the same, for one path of the old and the new object. */}}
{{- define "belay.unchanged" -}}
{{- include "belay.equalMaps" (dict "a" (print "variables.after" .of) "b" (print "variables.before" .of) "allowed" .allowed) -}}
{{- end -}}

{{/* CEL: a map is unchanged, except for some keys. */}}
{{- define "belay.equalBut" -}}
{{- include "belay.unchanged" (dict "of" .of "allowed" (printf "k in ['%s']" (join "', '" .keys))) -}}
{{- end -}}

{{/* CEL: the key `k` has one of these prefixes. */}}
{{- define "belay.hasPrefix" -}}
{{ range . }}k.startsWith('{{ . }}') || {{ end }}false
{{- end -}}

{{/*
CEL: the key `k` is one of those in which Kyverno records a verification. It verifies each changed image whatever they say,
so forging them gains nothing.
*/}}
{{- define "belay.verifierAnnotations" -}}
k in ['kyverno.io/verify-images', 'kyverno.io/verify-images-scoped', 'kyverno.io/image-verification-outcomes']
{{- end -}}

{{/* CEL: only allowed annotations have changed. */}}
{{- define "belay.equalAnnotations" -}}
{{- include "belay.unchanged" (dict "of" ".metadata.?annotations.orValue({})" "allowed" .allowed) -}}
{{- end -}}

{{/* CEL: the containers and their order are unchanged, except for some keys. */}}
{{- define "belay.equalContainers" -}}
{{- $after := printf "variables.after%s.?%s.orValue([])" .pod .of -}}
{{- $before := printf "variables.before%s.?%s.orValue([])" .pod .of -}}
{{- $equal := include "belay.equalMaps" (dict "a" "a" "b" "b" "allowed" (printf "k in ['%s']" (join "', '" .keys))) -}}
{{ $after }}.map(a, a.name) == {{ $before }}.map(b, b.name) && {{ $after }}.all(a, {{ $before }}.exists(b, a.name == b.name && {{ $equal }}))
{{- end -}}

{{/* The ScaledObject annotations that may change. A previous operator's pause marks may only be removed. */}}
{{- define "belay.pauseAnnotations" -}}
{{- $own := printf "k.startsWith('%s/') || k in ['autoscaling.keda.sh/paused', 'autoscaling.keda.sh/paused-scale-in']" .Values.annotationPrefix -}}
{{- if .Values.migrateFrom.pauseMarks -}}
{{- $keys := list (squote "autoscaling.keda.sh/paused-replicas") -}}
{{- range .Values.migrateFrom.pauseMarks -}}{{- $keys = append $keys (squote .) -}}{{- end -}}
{{- $own = printf "%s || (k in [%s] && !(k in variables.after.metadata.?annotations.orValue({})))" $own (join ", " $keys) -}}
{{- end -}}
{{- $own -}}
{{- end -}}

{{/* CEL: the keys at which the maps `a` and `b` differ, except allowed ones, joined by commas. */}}
{{- define "belay.differingKeys" -}}
({{ .a }}.filter(k, !({{ .allowed }}) && !(k in {{ .b }} && {{ .a }}[k] == {{ .b }}[k])) + {{ .b }}.filter(k, !({{ .allowed }}) && !(k in {{ .a }}))).map(k, string(k)).join(',')
{{- end -}}

{{/*
CEL: a message that names the changed `keys`, and the whole `list` of allowMutations with them. Without keys it is empty, and
the API server shows the fixed message. The operator recognises the words around the list.
*/}}
{{- define "belay.refusal" -}}
{{- $allowed := get (.root.Values.admissionPolicy.allowMutations | default dict) .list | default list -}}
{{- $before := printf "; to allow that, merge `admissionPolicy: {allowMutations: {%s: [\"%s" .list (join "\", \"" (append $allowed "")) -}}
{{- $after := printf "\"]}}` into belay.yaml, and upgrade the Helm release %s" .root.Release.Name -}}
[{{ .keys }}].map(keys, keys == '' ? '' : {{ printf "%s, but a mutating webhook seems to change " .rule | toJson }} + keys.replace(',', ', ') + {{ toJson $before }} + keys.replace(',', '", "') + {{ toJson $after }})[0]
{{- end -}}

{{/* A validation: the map at `of` is unchanged, except at `allowed` keys. */}}
{{- define "belay.mutableMap" -}}
{{- $keys := include "belay.differingKeys" (dict "a" (print "variables.after" .of) "b" (print "variables.before" .of) "allowed" .allowed) -}}
- message: {{ .rule }}
  messageExpression: {{ include "belay.refusal" (dict "root" .root "rule" .rule "list" .list "keys" $keys) | quote }}
  expression: {{ printf "request.operation != 'UPDATE' || (%s)" (include "belay.unchanged" .) | quote }}
{{- end -}}

{{/* A validation: the containers at `of` are unchanged, except for some `keys`. */}}
{{- define "belay.mutableContainers" -}}
{{- $ofPair := include "belay.differingKeys" (dict "a" "a" "b" "b" "allowed" (printf "k in ['%s']" (join "', '" .keys))) -}}
{{- $keys := printf "variables.after%[1]s.?%[2]s.orValue([]).map(a, variables.before%[1]s.?%[2]s.orValue([]).filter(b, a.name == b.name).map(b, %[3]s).join(',')).filter(keys, keys != '').join(',')" .pod .of $ofPair -}}
- message: {{ .rule }}
  messageExpression: {{ include "belay.refusal" (dict "root" .root "rule" .rule "list" "containerFields" "keys" $keys) | quote }}
  expression: {{ include "belay.equalContainers" . | quote }}
{{- end -}}
