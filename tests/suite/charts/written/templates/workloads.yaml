{{- range $name, $replicas := dict "web" 1 "idle" 0 }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ $name }}}
spec:
  replicas: {{ $replicas }}
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata:
      labels: {app: {{ $name }}}
      annotations:
        belay.dev/repo: oci://{{ $.Values.repository }}
        belay.dev/range: ^1
        belay.dev/approval: minor
        belay.dev/bake: 1s
        belay.dev/group: shop
    spec:
      containers:
      - name: app
        image: {{ include "written.image" $ }}
{{- end }}
