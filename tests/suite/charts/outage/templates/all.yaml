apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations:
    belay.dev/repo: oci://{{ .Values.repository }}
    belay.dev/range: ^1
    belay.dev/bake: 1s
spec:
  # The only pod may be unavailable, so Helm does not wait for it, and goes on to the hook.
  strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}
  selector: {matchLabels: {app: web}}
  template:
    metadata:
      labels: {app: web}
      annotations: {testbed/fate: {{ .Values.fate }}}
    spec:
      containers:
      - name: app
        image: {{ .Values.repository }}:1.0.0
---
# No node runs this hook, so Helm waits until the test ends it.
apiVersion: v1
kind: Pod
metadata: {name: smoke-test, annotations: {helm.sh/hook: post-upgrade}}
spec: {schedulerName: none, restartPolicy: Never, containers: [{name: test, image: "tools:1"}]}
