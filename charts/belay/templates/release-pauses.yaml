{{- /*
Before the release goes, a Job stops the operator and ends every pause of a ScaledObject that it has claimed: once
it has gone nobody else would. All of this exists while the release is being uninstalled and at no other time;
`helm uninstall --no-hooks` leaves it out.
*/ -}}
{{- $name := include "belay.releaseName" . -}}
{{- if .Values.serviceAccount.create -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "belay.releaseLabels" . | nindent 4 }}
  annotations:
    {{- include "belay.releaseHook" -1 | nindent 4 }}
automountServiceAccountToken: false
---
{{- end }}
{{- if eq .Values.scope "cluster" }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "belay.clusterWideName" . }}:release-pauses
  labels:
    {{- include "belay.releaseLabels" . | nindent 4 }}
  annotations:
    {{- include "belay.releaseHook" -1 | nindent 4 }}
rules:
{{ include "belay.releaseRules" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "belay.clusterWideName" . }}:release-pauses
  labels:
    {{- include "belay.releaseLabels" . | nindent 4 }}
  annotations:
    {{- include "belay.releaseHook" -1 | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "belay.clusterWideName" . }}:release-pauses
subjects:
- kind: ServiceAccount
  name: {{ include "belay.releaseAccountName" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
---
{{- end }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "belay.releaseLabels" . | nindent 4 }}
  annotations:
    {{- include "belay.releaseHook" -1 | nindent 4 }}
rules:
# To stop the operator, and confirm that it has stopped.
- apiGroups: [apps]
  resources: [deployments/scale]
  resourceNames: [{{ include "belay.fullname" . | quote }}]
  verbs: [patch]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [{{ include "belay.fullname" . | quote }}]
  verbs: [get]
{{- if eq .Values.scope "namespace" }}
{{ include "belay.releaseRules" . }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "belay.releaseLabels" . | nindent 4 }}
  annotations:
    {{- include "belay.releaseHook" -1 | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
- kind: ServiceAccount
  name: {{ include "belay.releaseAccountName" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "belay.releaseLabels" . | nindent 4 }}
  annotations:
    {{- include "belay.releaseHook" 0 | nindent 4 }}
spec:
  # Shorter than Helm's timeout, so that Helm reports the Job's failure instead of a timeout.
  activeDeadlineSeconds: 240
  backoffLimit: 2
  template:
    metadata:
      labels:
        {{- include "belay.releaseLabels" . | nindent 8 }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ include "belay.releaseAccountName" . | quote }}
      automountServiceAccountToken: true
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
      {{- range . }}
      - name: {{ . | quote }}
      {{- end }}
      {{- end }}
      {{- with include "belay.podSecurityContext" . | fromYaml }}
      securityContext:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      containers:
      - name: release-pauses
        image: {{ include "belay.image" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command: [belay-operator]
        args:
        - release-pauses
        - {{ printf "--stop=%s/%s" .Release.Namespace (include "belay.fullname" .) | quote }}
        - {{ printf "--annotation-prefix=%s" .Values.annotationPrefix | quote }}
        {{- if eq .Values.scope "namespace" }}
        - {{ printf "--namespace=%s" .Release.Namespace | quote }}
        {{- end }}
        {{- range .Values.migrateFrom.pauseMarks }}
        - {{ printf "--migrate-pause-mark=%s" . | quote }}
        {{- end }}
        - --timeout=60s
        - {{ printf "--log-format=%s" .Values.logFormat | quote }}
        {{- with .Values.resources }}
        resources:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- with .Values.securityContext }}
        securityContext:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      {{- with include "belay.nodeSelector" . }}
      nodeSelector:
        {{- . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
