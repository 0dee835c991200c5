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
      expr: max(belay_targets_stalled{reason="TugOfWar"}) > 0
      labels: {severity: warning}
      annotations:
        summary: Belay stopped updating an image, because another field manager keeps reverting it
        description: "`kubectl release why` names the workload and the manager; with Helm, use the post-renderer."
    - alert: BelayImageReverted
      expr: max(belay_targets_reverted) > 0
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: Helm or a person put an older image back, and the newer release is blocked
        description: "`kubectl release status -A` names the workload. If that was an accident, run `kubectl release resume NAME --allow TAG`, and use the post-renderer with Helm."
    - alert: BelayStalePause
      expr: max(belay_pauses_overdue) > 0
      for: 5m
      labels: {severity: critical}
      annotations:
        summary: Belay's pause of a ScaledObject has expired but is still in place
        description: "The workload cannot scale in. `kubectl get scaledobjects -A` shows pauses; `belay-operator release-pauses` removes Belay's."
    - alert: BelayApiBudgetLow
      expr: belay_forge_budget_remaining / belay_forge_budget_limit < 0.1
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: Less than a tenth of GitHub's rate limit is left
        description: "New releases are seen later. A token raises the limit; a longer pollInterval uses less of it."
    # Fires only if polls were attempted. Both sides need the same labels to match.
    - alert: BelayNoSuccessfulPoll
      expr: sum by (namespace) (increase(belay_forge_polls_total[{{ $patience }}s])) > 0 unless max by (namespace) (belay_forge_last_success_timestamp_seconds) > time() - {{ $patience }}
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: Belay cannot read any repository on GitHub
        description: "No new releases are deployed. The operator's log and `kubectl release why` show GitHub's response."
    - alert: BelayBreakerOpen
      expr: max(belay_targets_stalled{reason="BreakerOpen"}) > 0
      labels: {severity: warning}
      annotations:
        summary: Updates of a workload have stopped, because two were rolled back within a day
        description: "`kubectl release status` names it; `kubectl release resume NAME --allow TAG` tries a release anyway."
    - alert: BelayNoLeader
      expr: max by (namespace) (belay_leader) < 1
      for: 5m
      labels: {severity: critical}
      annotations:
        summary: No replica of the operator holds its Lease, so nothing is rolled out or rolled back
        description: "The operator's log says why it cannot renew the Lease."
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
