{{- /*
Refuses, or warns about, a write by Helm that changes an image which the post-renderer would have kept, or removes
annotations which it would have copied. It must match no other write: running Helm again with the post-renderer has to succeed.
*/ -}}
{{- $mode := include "belay.helmGuard" . }}
{{- $action := get (dict "warn" "Warn" "deny" "Deny" "keep" "Warn") $mode }}
{{- if $action }}
{{- /* Only a list that came from a cluster has kinds; that of a plain `helm template` has none. */}}
{{- $served := .Capabilities.APIVersions }}
{{- if and ($served.Has "apps/v1/Deployment") (not ($served.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy")) }}
{{- fail (printf "helmGuard=%s needs ValidatingAdmissionPolicy of admissionregistration.k8s.io/v1, which this cluster does not serve: enable that API, or set helmGuard=off" $mode) }}
{{- end }}
{{- $name := printf "%s.helm-guard" (include "belay.clusterWideName" . | replace ":" ".") }}
{{- $prefix := .Values.annotationPrefix }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  {{- include "belay.helmWrites" . | nindent 2 }}
  # Whoever edits the workload writes `target`, so only a valid name may become part of a command.
  - name: advice
    expression: >-
      ' To go back to an older image, use `kubectl release rollback '
      + (string(variables.annotations[?'{{ $prefix }}/target'].orValue('')).matches('^[a-z0-9][-.a-z0-9]{0,252}$')
        ? string(variables.annotations['{{ $prefix }}/target'])
        : (request.kind.kind == 'Deployment' ? '' : request.kind.kind.lowerAscii() + '.') + request.name)
      + ' -n ' + request.namespace + '`'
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
      + '. Helm {{ ternary "must not change" "is changing" (eq $action "Deny") }} it'
      + (variables.written.exists(new, new.name == variables.changed[0].name
        && variables.annotations[?'{{ $prefix }}/helm-upgrade'].orValue('').contains('"' + new.image + '"'))
      {{- if eq $action "Deny" }}
      ? ', not even in a rollback: upgrade again with `--post-renderer belay`.'
      {{- else }}
      ? '. If this undoes an upgrade with `--post-renderer belay`, the operator puts the image back.'
      {{- end }}
      : ': run `helm upgrade` with `--post-renderer belay`, also in place of `helm rollback`.'
      + ' If you did, check that belay was given the namespace ' + request.namespace + ' and this cluster.')
      + variables.advice
  {{- if eq $mode "keep" }}
  # A mutating policy cannot warn. It leaves this annotation, by which doctor also recognises the mode.
  - expression: variables.upcoming[?'{{ $prefix }}/kept'].orValue('') != dyn(oldObject).metadata.resourceVersion
    messageExpression: >-
      'Belay has kept the running image of ' + request.name + ', and Helm changes everything else.' + variables.advice
  {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  {{- include "belay.helmBinding" (dict "name" $name "root" .) | nindent 2 }}
  validationActions: [{{ $action }}]
{{- end }}
