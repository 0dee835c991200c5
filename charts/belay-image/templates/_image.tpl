{{- /*
Returns a container's live image if an operator owns it, otherwise the chart's.

    image: {{ include "belay-image.image" (dict
      "root" $ "name" (include "web.fullname" .) "container" "app"
      "image" (printf "%s:%s" .Values.image.repository .Values.image.tag)) }}

root              the root context ($)
name              name of the workload
container         name of the container; init:NAME for an init container
image             the chart's image
kind              Deployment (default), StatefulSet or DaemonSet
namespace         namespace of the workload; default: the release's
fieldManager      the operator's field manager; default: belay-operator
annotationPrefix  default: belay.dev
acceptRepository  true: the chart may change the image's repository

An operator owns the image if its field manager does, or if Belay follows the container: the workload has the annotations
`release` and `repo`, and the container is the only one or is named in `container`.

Fails if the workload cannot be read, or if the chart's repository is neither the live one nor that of the annotation `image`.
Without a cluster (helm template, helm lint, a client-side dry run) it returns the chart's image.
*/ -}}
{{- define "belay-image.image" -}}
{{- range $key := list "root" "name" "container" "image" -}}
{{- if not (get $ $key) -}}{{- fail (printf "belay-image.image: %s is missing" $key) -}}{{- end -}}
{{- end -}}
{{- $kind := .kind | default "Deployment" -}}
{{- if not (has $kind (list "Deployment" "StatefulSet" "DaemonSet")) -}}
{{- fail (printf "belay-image.image: kind %s is none of Deployment, StatefulSet and DaemonSet" $kind) -}}
{{- end -}}
{{- $namespace := .namespace | default .root.Release.Namespace -}}
{{- $live := lookup "apps/v1" $kind $namespace .name -}}
{{- $kept := include "belay-image.kept" (dict "live" $live "ask" .) -}}
{{- $kept | default .image -}}
{{- end -}}

{{- /* The live image if an operator owns it, else nothing. */ -}}
{{- define "belay-image.kept" -}}
{{- $ask := .ask -}}
{{- $list := ternary "initContainers" "containers" (hasPrefix "init:" $ask.container) -}}
{{- $name := trimPrefix "init:" $ask.container -}}
{{- $image := "" -}}
{{- range dig "spec" "template" "spec" $list (list) .live -}}
{{- if eq .name $name -}}{{- $image = .image -}}{{- end -}}
{{- end -}}
{{- $prefix := $ask.annotationPrefix | default "belay.dev" -}}
{{- $annotations := dig "metadata" "annotations" (dict) .live -}}
{{- $isFollowed := and (hasKey $annotations (printf "%s/release" $prefix)) (hasKey $annotations (printf "%s/repo" $prefix)) -}}
{{- with get $annotations (printf "%s/container" $prefix) -}}
{{- $isFollowed = and $isFollowed (has $ask.container (splitList "," (nospace .))) -}}
{{- else -}}
{{- $isFollowed = and $isFollowed (eq $list "containers") (eq 1 (len (dig "spec" "template" "spec" "containers" (list) .live))) -}}
{{- end -}}
{{- $isOwned := false -}}
{{- range dig "metadata" "managedFields" (list) .live -}}
{{- if and (eq .manager ($ask.fieldManager | default "belay-operator")) (not .subresource) -}}
{{- $container := printf `k:{"name":%s}` (toJson $name) -}}
{{- $fields := dig "fieldsV1" "f:spec" "f:template" "f:spec" (printf "f:%s" $list) $container (dict) . -}}
{{- if hasKey $fields "f:image" -}}{{- $isOwned = true -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- if and $image (or $isFollowed $isOwned) -}}
{{- $annotated := get $annotations (printf "%s/image" $prefix) -}}
{{- $isSame := false -}}
{{- $wanted := include "belay-image.repository" $ask.image -}}
{{- range list $image $annotated -}}
{{- if and . (eq $wanted (include "belay-image.repository" .)) -}}{{- $isSame = true -}}{{- end -}}
{{- end -}}
{{- if $isSame -}}
{{- $image -}}
{{- else if not $ask.acceptRepository -}}
{{- $kind := $ask.kind | default "Deployment" -}}
{{- fail (printf "%s %s runs %s, and the chart wants %s, which is of another repository; acceptRepository true lets the chart change it" $kind $ask.name $image $ask.image) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* Strips tag and digest, and expands Docker Hub's short names. */ -}}
{{- define "belay-image.repository" -}}
{{- $name := regexReplaceAll "@.*$" . "" -}}
{{- $name = regexReplaceAll ":[^:/]*$" $name "" -}}
{{- $first := splitList "/" $name | first -}}
{{- $hasHost := and (contains "/" $name) (or (contains "." $first) (contains ":" $first) (eq $first "localhost")) -}}
{{- if not $hasHost -}}{{- $name = printf "docker.io/%s" $name -}}{{- end -}}
{{- $name = regexReplaceAll "^index\\.docker\\.io/" $name "docker.io/" -}}
{{- regexReplaceAll "^docker\\.io/([^/]+)$" $name "docker.io/library/${1}" -}}
{{- end -}}
