{{- /*
Refuses, or warns about, a write by Helm that changes an image which the post-renderer would have kept, or removes
annotations which it would have copied. It must match no other write: running Helm again with the post-renderer has to succeed.
YAML reads a bare `off` as false, and `--reuse-values` from an older chart brings no value at all.
*/ -}}
{{- $action := get (dict "warn" "Warn" "deny" "Deny") (toString .Values.helmGuard) }}
{{- if $action }}
{{- /* Only a list that came from a cluster has kinds; that of a plain `helm template` has none. */}}
{{- $served := .Capabilities.APIVersions }}
{{- if and ($served.Has "apps/v1/Deployment") (not ($served.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy")) }}
{{- fail (printf "helmGuard=%s needs ValidatingAdmissionPolicy of admissionregistration.k8s.io/v1, which this cluster does not serve: enable that API, or set helmGuard=off" .Values.helmGuard) }}
{{- end }}
{{- $name := printf "%s.helm-guard" (include "belay.clusterWideName" . | replace ":" ".") }}
{{- $prefix := .Values.annotationPrefix }}
{{- $helm := "^(helm$|terraform-provider-helm|pulumi-resource-kubernetes)" }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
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
  - name: written-by-helm
    expression: request.?options.?fieldManager.orValue('').matches('{{ $helm }}')
  # belay and doctor find conflicts by dry runs under Helm's name.
  - name: not-a-dry-run
    expression: "!request.?dryRun.orValue(false)"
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
  # The containers that the annotation names before and after this write, or '' for all but init containers.
  - name: named
    expression: >-
      [variables.annotations[?'{{ $prefix }}/container'].orValue(''), variables.upcoming[?'{{ $prefix }}/container'].orValue(
        '{{ $prefix }}/container' in variables.dropped ? '' : variables.annotations[?'{{ $prefix }}/container'].orValue(''))]
  # Before its first update Belay leaves the image to Helm. `helm upgrade --force` removes the annotation that
  # marks that update, but the operator still owns the image.
  - name: kept
    expression: >-
      ['containers', 'initContainers'].map(key, variables.before[?key].orValue([]).filter(c,
        [variables.named.map(names, names == '' ? key == 'containers'
          : names.split(',').exists(name, name.trim() == (key == 'containers' ? '' : 'init:') + c.name))].exists(listed,
        '{{ $prefix }}/release' in variables.annotations && listed[0] && listed[1]
        || (listed[1] || !('{{ $prefix }}/release' in variables.annotations))
        && dyn(oldObject).metadata.?managedFields.orValue([]).exists(entry, entry.manager == {{ .Values.fieldManager | toJson }}
          && entry.?fieldsV1[?'f:spec'][?'f:jobTemplate'].or(entry.?fieldsV1)
            [?'f:spec'][?'f:template'][?'f:spec'][?'f:' + key][?'k:{"name":"' + c.name + '"}'][?'f:image'].hasValue()))))
  - name: written
    expression: variables.after.containers + variables.after.?initContainers.orValue([])
  # Docker Hub's repositories have several spellings.
  - name: changed
    expression: >-
      (variables.kept[0] + variables.kept[1]).filter(old, variables.written.exists(new, new.name == old.name
        && [[old.image, new.image].map(image, ('^' + image).replace('^index.docker.io/', '^').replace('^registry-1.docker.io/', '^')
          .replace('^docker.io/', '^').replace('^library/', '^'))].exists(pair,
            pair[0] != pair[1] && pair[0].find('^(.*/)?[^:@]*') == pair[1].find('^(.*/)?[^:@]*'))))
  validations:
  - expression: "'{{ $prefix }}/repo' in variables.upcoming || !('{{ $prefix }}/repo' in variables.ofPods)"
    reason: Forbidden
    message: >-
      Belay follows this workload through the annotations of its pod template, which the post-renderer copies. Helm
      {{ ternary "must not remove" "is removing" (eq $action "Deny") }} the copies: run `helm upgrade` with `--post-renderer belay`, also in place of `helm rollback`
  - expression: size(variables.changed) == 0 || '{{ $prefix }}/repo' in variables.dropped
    reason: Forbidden
    messageExpression: >-
      'Belay updates the image of container ' + string(variables.changed[0].name) + ', which runs ' + string(variables.changed[0].image)
      + '. Helm {{ ternary "must not change" "is changing" (eq $action "Deny") }} it: run `helm upgrade` with `--post-renderer belay`, also in place of `helm rollback`.'
      + ' If you did, check that belay was given the namespace ' + request.namespace + ' and this cluster.'
      + ' To go back to an older image, use `kubectl release rollback`'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [{{ $action }}]
  {{- if eq .Values.scope "namespace" }}
  matchResources:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}
  {{- end }}
{{- end }}
