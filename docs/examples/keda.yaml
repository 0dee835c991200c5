# With KEDA: Belay pauses scale-in during each rollout.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations:
    belay.dev/repo: acme/web
    belay.dev/range: ^1
    belay.dev/bake: 2s
    belay.dev/scaledobject: web
spec:
  # No `replicas`: KEDA owns the number.
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      containers:
      - name: app
        image: ghcr.io/acme/web:1.0.0
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: web
spec:
  scaleTargetRef:
    name: web
  minReplicaCount: 2
  maxReplicaCount: 10
  triggers:
  - type: cron
    metadata:
      timezone: Etc/UTC
      start: 0 8 * * *
      end: 0 18 * * *
      desiredReplicas: "4"
