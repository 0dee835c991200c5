{{- if .Values.serviceMonitor.install }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "belay.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "belay.labels" . | nindent 4 }}
spec:
  # Only to be found by: each replica is asked by itself.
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
    # Where a metric has a label `namespace`, it is that of a workload and not the operator's.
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
        summary: Belay has given an image up, because another manager puts its own back each time
        description: "`kubectl release why` names the workload and the manager; with Helm, use the post-renderer."
    - alert: BelayImageReverted
      expr: max(belay_targets_reverted) > 0
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: Helm or a person put an older image back, and the newer release is blocked
        description: "`kubectl release status -A` names the workload. If that was not meant, run `kubectl release resume NAME --allow TAG`, and use the post-renderer with Helm."
    - alert: BelayStalePause
      expr: max(belay_pauses_overdue) > 0
      for: 5m
      labels: {severity: critical}
      annotations:
        summary: A ScaledObject is paused by Belay for longer than the claim lasts
        description: "Its workload is not scaled in. `kubectl get scaledobjects -A` shows pauses; `belay-operator release-pauses` drops those of Belay."
    - alert: BelayApiBudgetLow
      expr: belay_forge_budget_remaining / belay_forge_budget_limit < 0.1
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: Less than a tenth of GitHub's rate limit is left
        description: "New releases are seen later. A token raises the limit; a longer pollInterval uses less of it."
    # Where nothing is asked nothing fails. Both sides have the same labels, or they would never match.
    - alert: BelayNoSuccessfulPoll
      expr: sum by (namespace) (increase(belay_forge_polls_total[{{ $patience }}s])) > 0 unless max by (namespace) (belay_forge_last_success_timestamp_seconds) > time() - {{ $patience }}
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: "Belay asks GitHub in vain: it can read no repository"
        description: "Nothing new is rolled out. The log of the operator, and `kubectl release why`, say what GitHub answers."
    - alert: BelayBreakerOpen
      expr: max(belay_targets_stalled{reason="BreakerOpen"}) > 0
      labels: {severity: warning}
      annotations:
        summary: Two moves of a workload were taken back within a day, so it moves forward no more
        description: "`kubectl release status` names it; `kubectl release resume NAME --allow TAG` tries a release all the same."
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
# For Grafana's sidecar, which looks for the label.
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
