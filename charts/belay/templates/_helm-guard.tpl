{{/*
off, warn, deny or keep. YAML reads a bare `off` as false, and `--reuse-values` from an older chart brings no value at all.
*/}}
{{- define "belay.helmGuard" -}}
{{- if kindIs "invalid" .Values.helmGuard -}}
{{- ternary "off" "deny" (empty (include "belay.admissionPolicy" .)) -}}
{{- else -}}
{{- .Values.helmGuard | default "off" -}}
{{- end -}}
{{- end -}}

{{/* A regular expression for Helm's field managers. */}}
{{- define "belay.helmManagers" -}}
^(helm$|terraform-provider-helm|pulumi-resource-kubernetes)
{{- end -}}

{{/* The API version of mutating policies, or nothing if the cluster does not list them. */}}
{{- define "belay.mutatingPolicyApi" -}}
{{- if .Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/MutatingAdmissionPolicy" -}}
admissionregistration.k8s.io/v1
{{- else if .Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1beta1/MutatingAdmissionPolicy" -}}
admissionregistration.k8s.io/v1beta1
{{- end -}}
{{- end -}}

{{/*
CEL: the images in the list `.key` of the JSON text `.json`. Like the operator, it keeps only what follows the last slash,
because a webhook may have sent an image to a mirror.
*/}}
{{- define "belay.imageList" -}}
{{ .json }}.find('"{{ .key }}":[^]]*').findAll('[[,]"[^"]+').map(item, item.find('[^/"]*$'))
{{- end -}}

{{/*
CEL: the `.list` has the `.image`. A listed image without a digest matches any digest, because a webhook may have added one.
The operator has the same rule, in `is_listed_as`.
*/}}
{{- define "belay.isListed" -}}
[string({{ .image }}).find('[^/]*$')].exists(name, name in {{ .list }} || name.find('^[^@]*') in {{ .list }})
{{- end -}}

{{/* The spec of a binding of the policy `.name`. */}}
{{- define "belay.helmBinding" -}}
policyName: {{ .name }}
{{- if eq .root.Values.scope "namespace" }}
matchResources:
  namespaceSelector:
    matchLabels:
      kubernetes.io/metadata.name: {{ .root.Release.Namespace | quote }}
{{- end }}
{{- end -}}

{{/*
What the validating and the mutating policy share: which writes they judge, and in `variables.changed`, the containers whose
image the post-renderer would have kept. In the mode deny, `variables.undone` has those of them for which the write undoes an
upgrade with belay. More variables may follow.
*/}}
{{- define "belay.helmWrites" -}}
{{- $prefix := .Values.annotationPrefix }}
{{- $helm := include "belay.helmManagers" . }}
{{- $denies := eq (include "belay.helmGuard" .) "deny" -}}
# A fault in this policy must not stop anybody's deployments.
failurePolicy: Ignore
matchConstraints:
  resourceRules:
  {{- range include "belay.workloads" . | fromJsonArray }}
  - apiGroups: [{{ .group }}]
    apiVersions: [v1]
    operations: [UPDATE]
    resources: [{{ .resource }}]
  {{- end }}
matchConditions:
{{- if $denies }}
# belay and doctor find conflicts by dry runs under these names. Of kubectl's commands, only `apply` sends one of them.
- name: written-by-helm-or-kubectl-apply
  expression: >-
    !request.?dryRun.orValue(false)
    && request.?options.?fieldManager.orValue('').matches('{{ $helm }}|^kubectl(-client-side-apply)?$')
{{- else }}
# belay and doctor find conflicts by dry runs under Helm's name. Under another, belay asks whether a rollback would be refused.
- name: written-by-helm
  expression: >-
    request.?options.?fieldManager.orValue('').matches(request.?dryRun.orValue(false) ? '^belay-rollback-check$' : '{{ $helm }}')
{{- end }}
# doctor finds the guard by name, and reads the annotation prefix from this condition.
- name: followed
  expression: "'{{ $prefix }}/repo' in oldObject.metadata.?annotations.orValue({})"
# The post-renderer reads only CronJobs that are in a group.
- name: cronjob-in-a-group
  expression: "request.resource.resource != 'cronjobs' || '{{ $prefix }}/group' in oldObject.metadata.?annotations.orValue({})"
variables:
- name: before
  expression: dyn(oldObject).spec.?jobTemplate.orValue(dyn(oldObject)).spec.template.spec
- name: after
  expression: dyn(object).spec.?jobTemplate.orValue(dyn(object)).spec.template.spec
- name: annotations
  expression: oldObject.metadata.annotations
- name: upcoming
  expression: object.metadata.?annotations.orValue({})
# The post-renderer copies these to the workload.
- name: ofPods
  expression: dyn(object).spec.?jobTemplate.orValue(dyn(object)).spec.template.?metadata.?annotations.orValue({})
# `helm upgrade --force` also removes the annotations that never were in the chart, the operator's among them.
- name: dropped
  expression: >-
    ['{{ $prefix }}/repo', '{{ $prefix }}/container'].filter(key, !(key in variables.upcoming)
      && ('{{ $prefix }}/release' in variables.upcoming || dyn(oldObject).metadata.?managedFields.orValue([]).exists(entry,
        entry.manager.matches('{{ $helm }}') && entry.?fieldsV1[?'f:metadata'][?'f:annotations'][?'f:' + key].hasValue())))
# The containers that the annotation names before and after this write, or '' if they are chosen by their image.
- name: named
  expression: >-
    [variables.annotations[?'{{ $prefix }}/container'].orValue(''), variables.upcoming[?'{{ $prefix }}/container']
      .or(variables.ofPods[?'{{ $prefix }}/container']).orValue(
      '{{ $prefix }}/container' in variables.dropped ? '' : variables.annotations[?'{{ $prefix }}/container'].orValue(''))]
# The operator's entries in managedFields, from the pod's spec on.
- name: applied
  expression: >-
    dyn(oldObject).metadata.?managedFields.orValue([]).filter(entry, entry.manager == {{ .Values.fieldManager | toJson }})
      .map(entry, entry.?fieldsV1[?'f:spec'][?'f:jobTemplate'].or(entry.?fieldsV1)[?'f:spec'][?'f:template'][?'f:spec'].orValue({}))
- name: appliedImages
  expression: >-
    ['containers', 'initContainers'].map(key, variables.before[?key].orValue([]).filter(c,
      variables.applied.exists(pod, pod[?'f:' + key][?'k:{"name":"' + c.name + '"}'].hasValue())).map(c, string(c.image)))
# The containers of the image that the annotations name, by the last part of its repository.
- name: ofNamedImage
  expression: >-
    [string(variables.annotations[?'{{ $prefix }}/image'].orValue(string(variables.annotations['{{ $prefix }}/repo']).find('^oci://.*')))]
      .map(named, variables.before.containers.filter(c,
        string(c.image).find('[^/]*$').find('^[^:@]*') == named.find('[^/]*$').find('^[^:]*')))[0]
# What is followed without the annotation `container`. After a restore from backup, managedFields no longer tell.
- name: followedImages
  expression: >-
    size(variables.appliedImages[0] + variables.appliedImages[1]) > 0 ? variables.appliedImages[0] + variables.appliedImages[1]
    : size(variables.ofNamedImage) > 0 ? variables.ofNamedImage.map(c, string(c.image))
    : variables.before.containers.map(c, string(c.image))
# Before its first update Belay leaves the image to Helm. `helm upgrade --force` removes the annotation that
# marks that update, but the operator still owns the image.
- name: kept
  expression: >-
    ['containers', 'initContainers'].map(key, variables.before[?key].orValue([]).filter(c,
      [variables.named.map(names, names == '' ? c.image in variables.followedImages
        : names.split(',').exists(name, name.trim() == (key == 'containers' ? '' : 'init:') + c.name))].exists(listed,
      '{{ $prefix }}/release' in variables.annotations && listed[0] && listed[1]
      || (listed[1] || !('{{ $prefix }}/release' in variables.annotations))
      && variables.applied.exists(pod, pod[?'f:' + key][?'k:{"name":"' + c.name + '"}'][?'f:image'].hasValue()))))
- name: written
  expression: variables.after.containers + variables.after.?initContainers.orValue([])
- name: isHelm
  expression: "!request.options.fieldManager.startsWith('kubectl')"
- name: mark
  expression: string(variables.annotations[?'{{ $prefix }}/helm-upgrade'].orValue(''))
- name: piped
  expression: string(variables.upcoming[?'{{ $prefix }}/piped'].orValue(''))
# What `belay --accept-image` lets this write set. The mark's list also has what the rollback of that upgrade restores, and the
# operator empties it.
- name: unguarded
  expression: >-
    variables.isHelm
    ? {{ include "belay.imageList" (dict "json" "variables.mark" "key" "unguarded") }}
    : {{ include "belay.imageList" (dict "json" "variables.piped" "key" "accepted") }}
# Without the annotation, a container that gets another tag while its image stays in the pod is no longer followed.
# Docker Hub's repositories have several spellings.
- name: changed
  expression: >-
    (variables.kept[0] + variables.kept[1]).filter(old, variables.written.exists(new, new.name == old.name
      && !{{ include "belay.isListed" (dict "list" "variables.unguarded" "image" "new.image") }}
      && (variables.named[1] != '' || !variables.after.containers.exists(other, other.image == old.image))
      && [[old.image, new.image].map(image, ('^' + image).replace('^index.docker.io/', '^').replace('^registry-1.docker.io/', '^')
        .replace('^docker.io/', '^').replace('^library/', '^'))].exists(pair,
          pair[0] != pair[1] && pair[0].find('^(.*/)?[^:@]*') == pair[1].find('^(.*/)?[^:@]*'))))
# What the last upgrade with belay, or its rollback, may write.
- name: restorable
  expression: >-
    {{ include "belay.imageList" (dict "json" "variables.mark" "key" "images") }}
{{- if $denies }}
- name: ranAtStart
  expression: >-
    {{ include "belay.imageList" (dict "json" "variables.mark" "key" "keeps") }}
# Whether Helm may still be running an upgrade that it rolls back by itself. A policy has no clock, but the API server has
# already put the time of this write into managedFields. The operator goes by the same time when it repairs the image.
- name: isDuringAtomicUpgrade
  expression: >-
    variables.mark.contains('"atomic":true') && dyn(object).metadata.?managedFields.orValue([]).all(entry,
      entry.manager != request.options.fieldManager || !has(entry.time)
      || timestamp(entry.time) <= timestamp(variables.mark.find('"until":"[^"]*').find('[^"]*$')))
# An update can land inside an upgrade, so an automatic rollback may meet another image than the one that ran at its start.
- name: undone
  expression: >-
    variables.changed.filter(old, variables.isHelm
      && (variables.isDuringAtomicUpgrade
        || {{ include "belay.isListed" (dict "list" "variables.ranAtStart" "image" "old.image") }})
      && (variables.isDuringAtomicUpgrade && variables.mark.contains('"unknownRevisions":true')
        || variables.written.exists(new, new.name == old.name
          && {{ include "belay.isListed" (dict "list" "variables.restorable" "image" "new.image") }})))
{{- end }}
{{- end -}}
