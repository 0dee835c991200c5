{{- /*
A freeze is an annotation on a Namespace. RBAC cannot limit a patch to that, and a Namespace's labels decide about Pod
Security. A namespace's admin can pass `patch` on without the verb `freeze`, so the policy also covers every right to
patch that is limited to one namespace. Whoever may also update Namespaces has that right from elsewhere.
*/ -}}
{{- if .Values.rbac.editCanFreeze }}
{{- if not (include "belay.admissionPolicy" .) }}
{{- fail "rbac.editCanFreeze needs the admission policies: set admissionPolicy.install=true" }}
{{- end }}
{{- $name := include "belay.clusterWideName" . | replace ":" "." }}
{{- $unchanged := list
  (include "belay.equalBut" (dict "of" "" "keys" (list "metadata")))
  (include "belay.equalBut" (dict "of" ".metadata" "keys" (list "annotations" "managedFields" "generation" "resourceVersion")))
  (include "belay.equalAnnotations" (dict "allowed" (printf "k in ['%[1]s/hold', '%[1]s/held-by']" .Values.annotationPrefix)))
}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}.freeze
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [namespaces]
  matchConditions:
  - name: may-only-freeze
    expression: >-
      !authorizer.requestResource.check('update').allowed() &&
      (authorizer.requestResource.check('freeze').allowed() || !authorizer.group('').resource('namespaces').check('patch').allowed())
  variables:
  - name: after
    expression: dyn(object)
  - name: before
    expression: dyn(oldObject)
  validations:
  - message: you may change only the annotation {{ .Values.annotationPrefix }}/hold of a namespace, and its held-by
    expression: {{ join " && " $unchanged | quote }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}.freeze
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}.freeze
  validationActions: [Deny]
{{- end }}
