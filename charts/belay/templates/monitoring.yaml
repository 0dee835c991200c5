{{- if .Values.serviceMonitor.install }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "belay.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  # Headless, because Prometheus scrapes each replica directly.
  clusterIP: None
  selector:
    {{- include "belay.selectorLabels" . | nindent 4 }}
  ports:
  - name: health
    port: 8080
    targetPort: health
    protocol: TCP
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "belay.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "belay.selectorLabels" . | nindent 6 }}
  endpoints:
  - port: health
    path: /metrics
    # Keeps a metric's `namespace` label, which names the workload's namespace and not the operator's.
    honorLabels: true
    interval: {{ .Values.serviceMonitor.interval }}
{{- end }}
{{- if .Values.prometheusRule.install }}
{{- /* Seconds: half an hour more than from one poll to the next. */}}
{{- $now := now }}
{{- $patience := sub (mustDateModify .Values.pollInterval $now | unixEpoch) (unixEpoch $now) | add 1800 }}
{{- /* `namespace` routes an alert, but OpenShift sets it to the operator's. Prometheus fills in the names. */}}
{{- $eachTarget := "max by (namespace, workload_namespace, target)" }}
{{- $target := "{{ $labels.workload_namespace }}/{{ $labels.target }}" }}
{{- $arguments := "{{ $labels.target }} -n {{ $labels.workload_namespace }}" }}
{{- $behind := ternary "-A" (print "-n " .Release.Namespace) (eq .Values.scope "cluster") | printf "`kubectl release status %s --behind`" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "belay.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
  - name: {{ include "belay.fullname" . | quote }}
    rules:
    - alert: BelayTugOfWar
      expr: {{ $eachTarget }} (belay_target_info{stalled="TugOfWar"})
      labels: {severity: warning}
      annotations:
        summary: Belay stopped updating {{ $target }}, because another field manager keeps reverting its image
        description: "Run `kubectl release why {{ $arguments }}`. With Helm, use the post-renderer."
    - alert: BelayImageReverted
      expr: {{ $eachTarget }} (belay_target_info{reverted="true"})
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: Helm or a person put an older image of {{ $target }} back, and the newer release is blocked
        description: "Run `kubectl release status {{ $arguments }}`. If that was a mistake, allow the release again, and use the post-renderer with Helm."
    - alert: BelayStalePause
      expr: max by (namespace) (belay_pauses_overdue) > 0
      for: 5m
      labels: {severity: critical}
      annotations:
        summary: Belay's pause of a ScaledObject has expired but is still in place
        description: "The workload cannot scale in. Run {{ $behind }} to find it, and check that the operator may patch its ScaledObject."
    - alert: BelayApiBudgetLow
      expr: belay_forge_budget_remaining / belay_forge_budget_limit < 0.1
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: Less than a tenth of GitHub's rate limit is left
        description: "Belay will find new releases later than usual. Give the operator a token to raise the limit, or set a longer pollInterval."
    # Fires only if a running operator has attempted polls. All parts need the same labels to match.
    - alert: BelayNoSuccessfulPoll
      expr: sum by (namespace) (increase(belay_forge_polls_total[{{ $patience }}s])) > 0 and max by (namespace) (belay_leader) == 1 unless max by (namespace) (belay_forge_last_success_timestamp_seconds) > time() - {{ $patience }}
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: Belay cannot read any repository on GitHub
        description: "No new releases are deployed. The operator's log shows GitHub's response. Run {{ $behind }} to list the affected workloads."
    - alert: BelayBreakerOpen
      expr: {{ $eachTarget }} (belay_target_info{stalled="BreakerOpen"})
      labels: {severity: warning}
      annotations:
        summary: Updates of {{ $target }} have stopped, because two were rolled back within a day
        description: "Run `kubectl release history {{ $arguments }}` to see why they failed."
    # An operator that is gone has no series at all. A scrape without the ServiceMonitor may add no namespace.
    - alert: BelayNoLeader
      expr: absent(belay_leader{namespace=~"{{ .Release.Namespace }}|"} == 1)
      for: 5m
      labels: {severity: critical, namespace: {{ .Release.Namespace | quote }}}
      annotations:
        summary: No operator of Belay runs in namespace {{ .Release.Namespace }}, so nothing is rolled out or rolled back
        description: "The operator is down, or Prometheus cannot reach it. Run `kubectl get deployments,pods -n {{ .Release.Namespace }} -l app.kubernetes.io/name=belay`."
    # The reason is not a label, so that the five minutes do not start over when the reason changes.
    - alert: BelayTargetStalled
      expr: {{ $eachTarget }} (belay_target_info{stalled!=""})
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: Updates of {{ $target }} have stopped
        description: "Run `kubectl release why {{ $arguments }}`."
    # The other alerts about a target read its status, so they are blind meanwhile.
    - alert: BelayStatusUnwritten
      expr: {{ $eachTarget }} (belay_target_status_unwritten)
      for: 5m
      labels: {severity: critical}
      annotations:
        summary: Belay cannot write the status of {{ $target }}, so a failed update or rollback would go unnoticed
        description: "The operator's log quotes the API server. Check the quotas, admission policies and roles for ReleaseTargets in that namespace."
    # The timestamp also covers pipelines, and an automatic rollback that had no version to roll back to.
    # The stall keeps the alert firing after those 15 minutes.
    - alert: BelayRollbackFailed
      expr: {{ $eachTarget }} (belay_rollback_last_failure_timestamp_seconds > time() - 900 or belay_target_info{stalled="RollbackFailed"})
      labels: {severity: critical}
      annotations:
        summary: A rollback of {{ $target }} has failed or is refused, so a broken version may still run
        description: "Run `kubectl release status {{ $arguments }}`."
{{- end }}
{{- if .Values.dashboard.install }}
---
# Grafana's sidecar finds this by its label.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "belay.fullname" . }}-dashboard
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
    {{- with .Values.dashboard.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
data:
  belay.json: {{ .Files.Get "dashboards/belay.json" | toJson }}
{{- end }}
