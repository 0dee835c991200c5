{{- /* `helm upgrade --reuse-values` from a chart without these values brings no defaults for them. */ -}}
{{- $argocd := mergeOverwrite (dict "tokenSecret" (dict "key" "token") "caSecret" (dict "key" "ca.crt")) (.Values.argocd | default dict) -}}
{{- $app := mergeOverwrite (dict "keySecret" (dict "key" "key.pem")) (.Values.github.app | default dict) -}}
{{- $proxy := mergeOverwrite (dict "credentialsSecret" (dict "key" "credentials")) (.Values.proxy | default dict) -}}
{{- $notifications := mergeOverwrite (dict "caSecret" (dict "key" "ca.crt")) (.Values.notifications | default dict) -}}
{{- $webhooks := include "belay.notificationWebhooks" . | fromJsonArray -}}
{{- $tokenSecret := include "belay.githubTokenSecret" . | fromJson -}}
{{- $identity := .Values.registry.identity | default "none" -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "belay.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
  {{- with include "belay.chartValues" . }}
  annotations:
    chart-values: {{ . | quote }}
  {{- end }}
spec:
  replicas: {{ .Values.replicas | default 1 }}
  strategy:
    type: Recreate
  selector:
    matchLabels:
      {{- include "belay.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "belay.selectorLabels" . | nindent 8 }}
        {{- with merge dict (.Values.podLabels | default dict) (ternary (dict "azure.workload.identity/use" "true") dict (eq $identity "azure")) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        kubectl.kubernetes.io/default-container: operator
        {{- /* A loaded image keeps its name, so only this restarts the operator after an upgrade. */}}
        {{- with index (.Chart.Annotations | default dict) "image-digest" }}
        checksum/image: {{ . | quote }}
        {{- end }}
        {{- /* The kubelet would deliver a changed Secret only a minute or two after Helm has ended. */}}
        {{- with include "belay.ownSecrets" . | fromJson }}
        checksum/secrets: {{ toJson . | sha256sum | quote }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "belay.serviceAccountName" . | quote }}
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
      - name: operator
        image: {{ include "belay.image" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command: [belay-operator]
        args:
        - run
        - {{ printf "--scope=%s" .Values.scope | quote }}
        - {{ printf "--annotation-prefix=%s" .Values.annotationPrefix | quote }}
        - {{ printf "--field-manager=%s" .Values.fieldManager | quote }}
        - {{ printf "--lease-name=%s" (include "belay.fullname" .) | quote }}
        {{- if include "belay.listsNamespaces" . }}
        - {{ printf "--write-namespaces=%s" (join "," .Values.writeNamespaces) | quote }}
        {{- end }}
        {{- if ne (include "belay.kinds" .) "Deployment" }}
        - --kinds={{ include "belay.kinds" . }}
        {{- end }}
        {{- if include "belay.deleteStuckPods" . }}
        - --delete-stuck-pods
        {{- end }}
        {{- if (.Values.failureLogs).enabled }}
        - --failure-logs
        {{- end }}
        {{- with .Values.migrateFrom.fieldManager }}
        - {{ printf "--migrate-from-field-manager=%s" . | quote }}
        {{- end }}
        {{- range .Values.migrateFrom.pauseMarks }}
        - {{ printf "--migrate-pause-mark=%s" . | quote }}
        {{- end }}
        - {{ printf "--github-url=%s" .Values.github.url | quote }}
        {{- if $tokenSecret.name }}
        - --github-token-file=/etc/belay/github/token
        {{- end }}
        {{- with $app.id }}
        - --github-app-id={{ int64 . }}
        - --github-app-key-file=/etc/belay/github-app/key.pem
        {{- with $app.installationId }}
        - --github-app-installation-id={{ int64 . }}
        {{- end }}
        {{- end }}
        {{- if .Values.github.caSecret.name }}
        - --github-ca-file=/etc/belay/github-ca/ca.crt
        {{- end }}
        {{- if .Values.registry.caSecret.name }}
        - --registry-ca-file=/etc/belay/registry-ca/ca.crt
        {{- end }}
        {{- if (.Values.registry.credentials).secretName }}
        - --registry-credentials-file=/etc/belay/registry/config.json
        {{- end }}
        {{- if ne $identity "none" }}
        - --registry-identity={{ $identity }}
        {{- end }}
        {{- range (.Values.registry.credentials).for }}
        - {{ printf "--registry-credentials-for=%s" . | quote }}
        {{- end }}
        {{- with $proxy.url }}
        - {{ printf "--proxy=%s" . | quote }}
        {{- range $proxy.noProxy }}
        - {{ printf "--no-proxy=%s" . | quote }}
        {{- end }}
        {{- if $proxy.credentialsSecret.name }}
        - --proxy-credentials-file=/etc/belay/proxy/credentials
        {{- end }}
        {{- end }}
        {{- with include "belay.webhookPort" . }}
        - --webhook-secret-file=/etc/belay/webhook/secret
        - --webhook-bind=[::]:{{ . }}
        {{- end }}
        {{- range $host, $mirror := .Values.registry.mirrors }}
        - {{ printf "--registry-mirror=%s=%s" $host $mirror | quote }}
        {{- end }}
        {{- if include "belay.readPullSecrets" . }}
        - --read-pull-secrets
        {{- end }}
        - {{ printf "--check-platforms=%t" .Values.rbac.nodes | quote }}
        {{- range .Values.registry.allow }}
        - {{ printf "--allow-registry=%s" . | quote }}
        {{- end }}
        {{- range .Values.allowRepos }}
        - {{ printf "--allow-repo=%s" . | quote }}
        {{- end }}
        {{- range .Values.allowDeployments }}
        - {{ printf "--allow-deployment=%s" . | quote }}
        {{- end }}
        {{- if (.Values.analysis).enabled }}
        - --analysis
        {{- end }}
        {{- with (.Values.analysis).instanceID }}
        - {{ printf "--analysis-instance-id=%s" . | quote }}
        {{- end }}
        {{- if (.Values.migrations).enabled }}
        - --migrations
        {{- end }}
        {{- with $argocd.url }}
        {{- $_ := required "argocd.url needs argocd.tokenSecret.name" $argocd.tokenSecret.name }}
        - {{ printf "--argocd-url=%s" . | quote }}
        - --argocd-token-file=/etc/belay/argocd/token
        {{- end }}
        {{- if $argocd.caSecret.name }}
        - --argocd-ca-file=/etc/belay/argocd-ca/ca.crt
        {{- end }}
        {{- range $webhooks }}
        - --notify-dir=/etc/belay/notify/{{ .secretName }}
        {{- $name := .secretName }}
        {{- range .namespaces }}
        - --notify-namespace={{ $name }}={{ . }}
        {{- end }}
        {{- range .types }}
        - --notify-type={{ $name }}={{ . }}
        {{- end }}
        {{- with .format }}
        - --notify-format={{ $name }}={{ . }}
        {{- end }}
        {{- end }}
        {{- with $notifications.clusterName }}
        - {{ printf "--notify-cluster-name=%s" . | quote }}
        {{- end }}
        {{- if $notifications.caSecret.name }}
        - --notify-ca-file=/etc/belay/notify-ca/ca.crt
        {{- end }}
        {{- range .Values.allowHosts }}
        - {{ printf "--allow-host=%s" . | quote }}
        {{- end }}
        {{- if .Values.allowImageCheckSkip }}
        - --allow-image-check-skip
        {{- end }}
        - {{ printf "--poll-interval=%s" .Values.pollInterval | quote }}
        - {{ printf "--revert-window=%s" .Values.revertWindow | quote }}
        - {{ printf "--max-concurrent-rollouts=%d" (int .Values.maxConcurrentRollouts) | quote }}
        - --health-bind=[::]:8080
        - --admin-bind=127.0.0.1:8081
        - {{ printf "--log-format=%s" .Values.logFormat | quote }}
        - {{ printf "--log-filter=%s" .Values.logFilter | quote }}
        env:
        - name: BELAY_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        {{- range $name, $value := .Values.env }}
        - name: {{ $name | quote }}
          value: {{ $value | quote }}
        {{- end }}
        ports:
        - name: health
          containerPort: 8080
          protocol: TCP
        {{- with include "belay.webhookPort" . }}
        - name: webhook
          containerPort: {{ . }}
          protocol: TCP
        {{- end }}
        livenessProbe:
          httpGet:
            path: /healthz
            port: health
          periodSeconds: 20
          timeoutSeconds: 5
        readinessProbe:
          httpGet:
            path: /readyz
            port: health
          periodSeconds: 5
          timeoutSeconds: 5
        {{- with .Values.resources }}
        resources:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- with .Values.securityContext }}
        securityContext:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- $mounts := list }}
        {{- $volumes := list }}
        {{- range $name, $file := dict
          "argocd" (dict "from" $argocd.tokenSecret "path" "token")
          "argocd-ca" (dict "from" $argocd.caSecret "path" "ca.crt")
          "github" (dict "from" $tokenSecret "path" "token")
          "github-app" (dict "from" $app.keySecret "path" "key.pem")
          "github-ca" (dict "from" .Values.github.caSecret "path" "ca.crt")
          "notify-ca" (dict "from" $notifications.caSecret "path" "ca.crt")
          "proxy" (dict "from" $proxy.credentialsSecret "path" "credentials")
          "registry" (dict "from" (dict "name" (.Values.registry.credentials).secretName "key" ".dockerconfigjson") "path" "config.json")
          "registry-ca" (dict "from" .Values.registry.caSecret "path" "ca.crt")
          "webhook" (dict "from" (dict "name" (.Values.webhook).secretName "key" "secret") "path" "secret")
        }}
        {{- if $file.from.name }}
        {{- $mounts = append $mounts (dict "name" $name "mountPath" (printf "/etc/belay/%s" $name) "readOnly" true) }}
        {{- $items := list (dict "key" $file.from.key "path" $file.path) }}
        {{- $volumes = append $volumes (dict "name" $name "secret" (dict "secretName" $file.from.name "items" $items)) }}
        {{- end }}
        {{- end }}
        {{- /* Optional: a missing Secret must not keep the operator from rolling back. */}}
        {{- range $index, $webhook := $webhooks }}
        {{- $name := printf "notify-%d" $index }}
        {{- $mounts = append $mounts (dict "name" $name "mountPath" (printf "/etc/belay/notify/%s" .secretName) "readOnly" true) }}
        {{- $volumes = append $volumes (dict "name" $name "secret" (dict "secretName" .secretName "optional" true)) }}
        {{- end }}
        {{- with $mounts }}
        # No subPath: the kubelet updates only whole volumes when a Secret changes.
        volumeMounts:
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $volumes }}
      volumes:
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with include "belay.nodeSelector" . }}
      nodeSelector:
        {{- . | nindent 8 }}
      {{- end }}
      # The first matching toleration wins. Kubernetes' default would wait five minutes.
      tolerations:
      {{- with .Values.tolerations }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- range list "not-ready" "unreachable" }}
      - {key: node.kubernetes.io/{{ . }}, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
      {{- end }}
      {{- if gt (int .Values.replicas) 1 }}
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            {{- include "belay.selectorLabels" . | nindent 12 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
