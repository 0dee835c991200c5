{{- /*
Refuses, or warns about, a write that changes a followed image without the post-renderer's consent, or removes annotations which
the post-renderer would have copied. Whatever the post-renderer lets pass must pass here too.
*/ -}}
{{- $mode := include "belay.helmGuard" . }}
{{- $action := get (dict "warn" "Warn" "deny" "Deny" "keep" "Warn") $mode }}
{{- if $action }}
{{- if not (include "belay.servesValidatingPolicies" .) }}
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
  - name: target
    expression: >-
      (string(variables.annotations[?'{{ $prefix }}/target'].orValue('')).matches('^[a-z0-9][-.a-z0-9]{0,252}$')
        ? string(variables.annotations['{{ $prefix }}/target'])
        : (request.kind.kind == 'Deployment' ? '' : request.kind.kind.lowerAscii() + '.') + request.name)
      + ' -n ' + request.namespace
  - name: advice
    expression: "' To go back to an older image, use `kubectl release rollback ' + variables.target + '`'"
  - name: keepsCopies
    expression: "'{{ $prefix }}/repo' in variables.upcoming || !('{{ $prefix }}/repo' in variables.ofPods)"
  {{- if eq $mode "deny" }}
  - name: refused
    expression: variables.changed.filter(old, !variables.excused.exists(excused, excused.name == old.name))
  - name: running
    expression: string(variables.refused[0].image)
  - name: wanted
    expression: string(variables.written.filter(new, new.name == variables.refused[0].name)[0].image)
  # The tag that must run for this write to pass: the one from before the upgrade if the write undoes that, or else its own.
  - name: tagToReturnTo
    expression: >-
      (variables.ranAtStart.filter(image, image.find('^[^:@]*') == variables.wanted.find('[^/]*$').find('^[^:@]*')
        && {{ include "belay.isListed" (dict "list" "variables.restorable" "image" "variables.wanted") }})
      + [variables.wanted.find('[^/]*$')])[0].find('^[^@]*').find(':[0-9A-Za-z_][-.0-9A-Za-z_]*$').find('[^:]*$')
  # The versions of a fixed tag, such as main, have no tags of their own.
  - name: to
    expression: >-
      variables.tagToReturnTo == '' || variables.running.find('^[^@]*').endsWith(':' + variables.tagToReturnTo)
      ? '' : ' --to ' + variables.tagToReturnTo
  - name: helmRelease
    expression: >-
      [string(variables.annotations[?'meta.helm.sh/release-name'].orValue('')),
        string(variables.annotations[?'meta.helm.sh/release-namespace'].orValue(''))]
      .map(name, name.matches('^[a-z0-9][-.a-z0-9]{0,62}$') ? name : 'NAME')
  - name: kubectl
    expression: "request.options.fieldManager == 'kubectl-replace' ? 'kubectl replace' : 'kubectl apply'"
  - name: pipe
    expression: >-
      'pass the manifests through belay, as in `belay --kube-context CONTEXT -n ' + request.namespace
      + ' < FILE | ' + variables.kubectl + ' --context CONTEXT -n ' + request.namespace + ' -f -`.'
  # The same refusal meets a pipe if an update has landed since belay read the workload.
  - name: ifUsed
    expression: >-
      ' If you did, run it again, and check that belay was given the namespace ' + request.namespace + ' and this cluster.'
  validations:
  - expression: size(variables.refused) == 0
    reason: Forbidden
    messageExpression: >-
      'Belay updates the image of container ' + string(variables.refused[0].name) + ', which runs ' + variables.running + '. '
      + (variables.isHelm
      ? 'Helm must not change it to ' + variables.wanted + ', and stops halfway. To finish an upgrade, '
        + (variables.hasNoPostRenderer
        ? 'give Helm the running image. To end the updates, first run `kubectl release leave ' + variables.target + '`.'
        : 'run `helm upgrade` with `--post-renderer belay`.' + variables.ifUsed)
        + ' To finish a `helm rollback`, take the update back with `kubectl release rollback ' + variables.target + variables.to
        + '`, and then run `helm rollback ' + variables.helmRelease[0] + ' REVISION -n ' + variables.helmRelease[1] + '`.'
        + ' Give the number of the revision that you want, because without one Helm returns to the values that you are leaving'
      : request.options.fieldManager == 'HashiCorp'
      ? 'Terraform must not change it to ' + variables.wanted + ': add the image to `ignore_changes` in the `lifecycle` of this'
        + ' resource.' + variables.advice
      : variables.kubectl + ' must not change it to ' + variables.wanted + ': ' + variables.pipe + variables.ifUsed + variables.advice)
  # An undo may return to a revision that has not passed through belay.
  - expression: variables.keepsCopies || variables.mayUndo && variables.mark.contains('"withoutCopies":true')
    reason: Forbidden
    messageExpression: >-
      'Belay follows this workload through the annotations of its pod template, which belay copies. '
      + (variables.isHelm
      ? 'Helm must not remove the copies: run `helm upgrade` with `--post-renderer belay`, also in place of `helm rollback`'
      : variables.kubectl + ' must not remove the copies: ' + variables.pipe)
  {{- else }}
  validations:
  - expression: variables.keepsCopies
    reason: Forbidden
    message: >-
      Belay follows this workload through the annotations of its pod template, which the post-renderer copies. Helm
      is removing the copies: run `helm upgrade` with `--post-renderer belay`, also in place of `helm rollback`
  - expression: size(variables.changed) == 0
    reason: Forbidden
    messageExpression: >-
      'Belay updates the image of container ' + string(variables.changed[0].name) + ', which runs ' + string(variables.changed[0].image)
      + '. Helm is changing it'
      + (variables.mayBeBelays && variables.written.exists(new, new.name == variables.changed[0].name
        && {{ include "belay.isListed" (dict "list" "variables.restorable" "image" "new.image") }})
      ? '. If this undoes an upgrade with `--post-renderer belay`, the operator puts the image back.'
      : ': run `helm upgrade` with `--post-renderer belay`, also in place of `helm rollback`.'
      + ' If you did, check that belay was given the namespace ' + request.namespace + ' and this cluster.')
      + variables.advice
  {{- end }}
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
