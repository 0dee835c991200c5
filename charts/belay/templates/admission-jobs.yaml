{{- /*
RBAC lets the operator create and patch any Job. This policy narrows that to the Jobs of migrations: it creates them
suspended and starts them once. A policy cannot compare a Job with the CronJob that it was made from.
*/ -}}
{{- if and (include "belay.admissionPolicy" .) (.Values.migrations).enabled }}
{{- $name := include "belay.clusterWideName" . | replace ":" "." }}
{{- $account := printf "system:serviceaccount:%s:%s" .Release.Namespace (include "belay.serviceAccountName" .) }}
{{- $mutations := .Values.admissionPolicy.allowMutations | default dict }}
{{- $unchanged := list
  (include "belay.equalBut" (dict "of" "" "keys" (list "metadata" "spec")))
  (include "belay.equalBut" (dict "of" ".metadata" "keys" (list "annotations" "labels" "managedFields" "generation" "resourceVersion")))
  (include "belay.equalBut" (dict "of" ".spec" "keys" (list "suspend")))
}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}.jobs
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [jobs, jobs/*]
  matchConditions:
  - name: the-operator
    expression: request.userInfo.username == {{ $account | squote }}
  variables:
  - name: after
    expression: dyn(object)
  - name: before
    expression: dyn(oldObject)
  validations:
  - message: the operator writes no subresource of a Job
    expression: request.?subResource.orValue('') == ''
  - message: the operator writes only the Jobs of migrations, which belong to a Release
    expression: >-
      request.name.matches('-migrate-[0-9a-f]{10}(-[0-9]+)?$') &&
      '{{ .Values.annotationPrefix }}/migration' in variables.after.metadata.?labels.orValue({}) &&
      variables.after.metadata.?ownerReferences.orValue([]).exists(o, o.kind == 'Release' && o.apiVersion.startsWith('belay.dev/'))
  - message: the operator creates Jobs suspended, and with a selector of their own
    expression: request.operation != 'CREATE' || (variables.after.spec.suspend && !variables.after.spec.?manualSelector.orValue(false))
  - message: the operator starts a Job once, and never suspends it
    expression: request.operation != 'UPDATE' || (!variables.after.spec.suspend && (variables.before.metadata.generation == 1 || !variables.before.spec.suspend))
  - message: the operator changes only spec.suspend of a Job
    expression: {{ printf "request.operation != 'UPDATE' || (%s)" (join " && " $unchanged) | quote }}
  {{- range $list, $allowed := dict
    "labels" (include "belay.hasPrefix" $mutations.labels)
    "annotations" (print (include "belay.verifierAnnotations" .) " || " (include "belay.hasPrefix" $mutations.annotations))
  }}
  {{- include "belay.mutableMap" (dict "root" $ "rule" (printf "the operator changes no %s of a Job" $list) "list" $list "of" (printf ".metadata.?%s.orValue({})" $list) "allowed" $allowed) | nindent 2 }}
  {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}.jobs
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}.jobs
  validationActions: [Deny]
{{- end }}
