{{- /*
What the operator's account may change of a workload and of a ScaledObject, said once more where RBAC cannot: the right
to patch an object is one to patch all of it. Whatever field a rule does not name is compared as a whole, so a field that
a later Kubernetes adds is refused as well. Nobody else is concerned.

RBAC lets the operator neither create nor delete these objects, so the policies match only updates. The API server looks up
an object's namespace before it reads matchConditions, and would refuse to delete what is left of a removed namespace.
*/ -}}
{{- if include "belay.admissionPolicy" . }}
{{- $name := include "belay.clusterWideName" . | replace ":" "." }}
{{- $prefix := .Values.annotationPrefix }}
{{- $account := printf "system:serviceaccount:%s:%s" .Release.Namespace (include "belay.serviceAccountName" .) }}
{{- $metadata := list "annotations" "labels" "managedFields" "generation" "resourceVersion" }}
{{- $mutations := .Values.admissionPolicy.allowMutations | default dict }}
{{- $annotations := include "belay.hasPrefix" $mutations.annotations }}
{{- $labels := include "belay.hasPrefix" $mutations.labels }}
{{- $podFields := concat (list "containers" "initContainers") ($mutations.podFields | default list) }}
{{- $containerFields := concat (list "image") ($mutations.containerFields | default list) }}
{{- range include "belay.workloads" . | fromJsonArray }}
{{- $policy := printf "%s.%s" $name (ternary "images" (print .resource "-images") (eq .resource "deployments")) }}
{{- $spec := ternary ".spec.jobTemplate.spec" ".spec" (eq .resource "cronjobs") }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $policy }}
  labels:
    {{- include "belay.labels" $ | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [{{ .group }}]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [{{ .resource }}, {{ .resource }}/*]
  matchConditions:
  - name: the-operator
    expression: request.userInfo.username == {{ $account | squote }}
  {{- if and (eq .resource "deployments") (not $.Values.serviceAccount.create) }}
  # On uninstall the same account stops the operator.
  - name: not-its-own-scale
    expression: {{ printf "!(request.?subResource.orValue('') == 'scale' && request.namespace == '%s' && request.name == '%s')" $.Release.Namespace (include "belay.fullname" $) | quote }}
  {{- end }}
  # dyn silences the type checker: at run time an object is a map of all fields that the server knows.
  variables:
  - name: after
    expression: dyn(object)
  - name: before
    expression: dyn(oldObject)
  validations:
  - message: the operator writes no subresource of a workload
    expression: request.?subResource.orValue('') == ''
  # `kubectl rollout undo` can remove every annotation, which the operator then puts back. Its entry in managedFields stays.
  - message: the operator may change only workloads that have an annotation {{ $prefix }}/*
    expression: >-
      [variables.before, variables.before{{ $spec }}.template].exists(part,
        part.?metadata.?annotations.orValue({}).exists(k, k.startsWith('{{ $prefix }}/')))
      || variables.before.metadata.?managedFields.orValue([]).exists(entry,
        entry.?manager.orValue('') in [{{ toJson $.Values.fieldManager }}, 'belay-operator-selector'])
  - message: the operator may change only metadata and spec
    expression: {{ include "belay.equalBut" (dict "of" "" "keys" (list "metadata" "spec")) | quote }}
  - message: in metadata the operator may change only annotations
    expression: {{ include "belay.equalBut" (dict "of" ".metadata" "keys" $metadata) | quote }}
  {{- include "belay.mutableMap" (dict "root" $ "rule" "the operator changes no labels" "list" "labels" "of" ".metadata.?labels.orValue({})" "allowed" $labels) | nindent 2 }}
  {{- include "belay.mutableMap" (dict "root" $ "rule" (printf "the operator may change only the annotations %s/*" $prefix) "list" "annotations" "of" ".metadata.?annotations.orValue({})" "allowed" (printf "k.startsWith('%s/') || %s || %s" $prefix (include "belay.verifierAnnotations" $) $annotations)) | nindent 2 }}
  {{- if eq .resource "cronjobs" }}
  - message: the operator changes nothing in the spec but the job template
    expression: {{ include "belay.equalBut" (dict "of" ".spec" "keys" (list "jobTemplate")) | quote }}
  - message: the operator does not change the metadata of the job template
    expression: {{ include "belay.equalBut" (dict "of" ".spec.jobTemplate" "keys" (list "spec")) | quote }}
  {{- end }}
  - message: in spec the operator may change only the template
    expression: {{ include "belay.equalBut" (dict "of" $spec "keys" (list "template")) | quote }}
  - message: in the template the operator may change only the pod's spec
    expression: {{ include "belay.equalBut" (dict "of" (print $spec ".template.metadata") "keys" (list "annotations" "labels")) | quote }}
  {{- include "belay.mutableMap" (dict "root" $ "rule" "the operator changes no annotations of the template" "list" "annotations" "of" (print $spec ".template.metadata.?annotations.orValue({})") "allowed" $annotations) | nindent 2 }}
  {{- include "belay.mutableMap" (dict "root" $ "rule" "the operator changes no labels of the template" "list" "labels" "of" (print $spec ".template.metadata.?labels.orValue({})") "allowed" $labels) | nindent 2 }}
  {{- include "belay.mutableMap" (dict "root" $ "rule" "in the pod's spec the operator may change only containers" "list" "podFields" "of" (print $spec ".template.spec") "allowed" (printf "k in ['%s']" (join "', '" $podFields))) | nindent 2 }}
  {{- include "belay.mutableContainers" (dict "root" $ "rule" "in containers the operator may change only the image" "pod" (print $spec ".template.spec") "of" "containers" "keys" $containerFields) | nindent 2 }}
  {{- include "belay.mutableContainers" (dict "root" $ "rule" "in init containers the operator may change only the image" "pod" (print $spec ".template.spec") "of" "initContainers" "keys" $containerFields) | nindent 2 }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $policy }}
  labels:
    {{- include "belay.labels" $ | nindent 4 }}
spec:
  policyName: {{ $policy }}
  validationActions: [Deny]
---
{{- end }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}.pauses
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [keda.sh]
      apiVersions: ["*"]
      operations: [UPDATE]
      resources: [scaledobjects, scaledobjects/*]
  matchConditions:
  - name: the-operator
    expression: request.userInfo.username == {{ $account | squote }}
  variables:
  - name: after
    expression: dyn(object)
  - name: before
    expression: dyn(oldObject)
  validations:
  - message: the operator writes no subresource of a ScaledObject
    expression: request.?subResource.orValue('') == ''
  - message: the operator changes a ScaledObject's metadata alone
    expression: {{ include "belay.equalBut" (dict "of" "" "keys" (list "metadata")) | quote }}
  - message: in metadata the operator may change only annotations
    expression: {{ include "belay.equalBut" (dict "of" ".metadata" "keys" $metadata) | quote }}
  {{- include "belay.mutableMap" (dict "root" $ "rule" "the operator changes no labels" "list" "labels" "of" ".metadata.?labels.orValue({})" "allowed" $labels) | nindent 2 }}
  {{- include "belay.mutableMap" (dict "root" $ "rule" (printf "the operator may change only KEDA's pause and the annotations %s/*" $prefix) "list" "annotations" "of" ".metadata.?annotations.orValue({})" "allowed" (print (include "belay.pauseAnnotations" .) " || " $annotations)) | nindent 2 }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}.pauses
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}.pauses
  validationActions: [Deny]
{{- if include "belay.deleteStuckPods" . }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}.stuck-pods
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [DELETE]
      resources: [pods]
  matchConditions:
  - name: the-operator
    expression: request.userInfo.username == {{ $account | squote }}
  validations:
  - message: the operator deletes only pods of StatefulSets
    expression: >-
      'statefulset.kubernetes.io/pod-name' in oldObject.metadata.?labels.orValue({})
      && oldObject.metadata.?ownerReferences.orValue([]).exists(owner,
        owner.?controller.orValue(false) && owner.apiVersion == 'apps/v1' && owner.kind == 'StatefulSet')
  - message: the operator deletes no pod that is Ready
    expression: "!oldObject.?status.?conditions.orValue([]).exists(one, one.type == 'Ready' && one.status == 'True')"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}.stuck-pods
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}.stuck-pods
  validationActions: [Deny]
{{- end }}
{{- end }}
