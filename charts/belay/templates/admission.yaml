{{- /*
What the operator's account may change of a workload and of a ScaledObject, said once more where RBAC cannot: the right
to patch an object is one to patch all of it. Whatever field a rule does not name is compared as a whole, so a field that
a later Kubernetes adds is refused as well. Nobody else is concerned.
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
{{- $hint := "if a mutating webhook changed more, set admissionPolicy.allowMutations" }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}.images
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [apps]
      apiVersions: [v1]
      operations: [CREATE, UPDATE, DELETE]
      resources: [deployments, deployments/*]
  matchConditions:
  - name: the-operator
    expression: request.userInfo.username == {{ $account | squote }}
  {{- if not .Values.serviceAccount.create }}
  # On uninstall the same account stops the operator.
  - name: not-its-own-scale
    expression: {{ printf "!(request.?subResource.orValue('') == 'scale' && request.namespace == '%s' && request.name == '%s')" .Release.Namespace (include "belay.fullname" .) | quote }}
  {{- end }}
  # dyn silences the type checker: at run time an object is a map of all fields that the server knows.
  variables:
  - name: after
    expression: dyn(object)
  - name: before
    expression: dyn(oldObject)
  validations:
  - message: the operator changes workloads and nothing else of them, neither creates nor deletes them
    expression: request.operation == 'UPDATE' && request.?subResource.orValue('') == ''
  - message: the operator changes metadata and spec alone
    expression: {{ include "belay.equalBut" (dict "of" "" "keys" (list "metadata" "spec")) | quote }}
  - message: of the metadata the operator changes annotations alone
    expression: {{ include "belay.equalBut" (dict "of" ".metadata" "keys" $metadata) | quote }}
  - message: the operator changes no labels; {{ $hint }}
    expression: {{ include "belay.unchanged" (dict "of" ".metadata.?labels.orValue({})" "allowed" $labels) | quote }}
  - message: the operator changes annotations {{ $prefix }}/* alone; {{ $hint }}
    expression: {{ include "belay.equalAnnotations" (dict "allowed" (printf "k.startsWith('%s/') || %s" $prefix $annotations)) | quote }}
  - message: of the spec the operator changes the template alone
    expression: {{ include "belay.equalBut" (dict "of" ".spec" "keys" (list "template")) | quote }}
  - message: of the template the operator changes the pod's spec alone
    expression: {{ include "belay.equalBut" (dict "of" ".spec.template.metadata" "keys" (list "annotations" "labels")) | quote }}
  - message: the operator changes no annotations of the template; {{ $hint }}
    expression: {{ include "belay.unchanged" (dict "of" ".spec.template.metadata.?annotations.orValue({})" "allowed" $annotations) | quote }}
  - message: the operator changes no labels of the template; {{ $hint }}
    expression: {{ include "belay.unchanged" (dict "of" ".spec.template.metadata.?labels.orValue({})" "allowed" $labels) | quote }}
  - message: of the pod's spec the operator changes containers alone; {{ $hint }}
    expression: {{ include "belay.equalBut" (dict "of" ".spec.template.spec" "keys" $podFields) | quote }}
  - message: of containers the operator changes the image alone; {{ $hint }}
    expression: {{ include "belay.equalContainers" (dict "of" "containers" "keys" $containerFields) | quote }}
  - message: of init containers the operator changes the image alone; {{ $hint }}
    expression: {{ include "belay.equalContainers" (dict "of" "initContainers" "keys" $containerFields) | quote }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}.images
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}.images
  validationActions: [Deny]
---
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
      operations: [CREATE, UPDATE, DELETE]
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
  - message: the operator pauses ScaledObjects, and neither creates nor deletes them
    expression: request.operation == 'UPDATE' && request.?subResource.orValue('') == ''
  - message: the operator changes a ScaledObject's metadata alone
    expression: {{ include "belay.equalBut" (dict "of" "" "keys" (list "metadata")) | quote }}
  - message: of the metadata the operator changes annotations alone
    expression: {{ include "belay.equalBut" (dict "of" ".metadata" "keys" $metadata) | quote }}
  - message: the operator changes no labels; {{ $hint }}
    expression: {{ include "belay.unchanged" (dict "of" ".metadata.?labels.orValue({})" "allowed" $labels) | quote }}
  - message: the operator changes annotations {{ $prefix }}/* and KEDA's pause alone; {{ $hint }}
    expression: {{ include "belay.equalAnnotations" (dict "allowed" (print (include "belay.pauseAnnotations" .) " || " $annotations)) | quote }}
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
{{- end }}
