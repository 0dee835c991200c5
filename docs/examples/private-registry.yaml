# With a private registry. Belay uses the pod's pull secret if the namespace allows it: docs/recipes/access.md.
apiVersion: v1
kind: Secret
metadata:
  name: registry
type: kubernetes.io/dockerconfigjson
stringData:
  # Create your own with `kubectl create secret docker-registry`.
  .dockerconfigjson: '{"auths":{"registry.example.com":{"username":"deploy-bot","password":"a token that may pull"}}}'
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations:
    belay.dev/repo: acme/web
    belay.dev/range: ^1
    belay.dev/bake: 2s
    belay.dev/digest: "true"
spec:
  replicas: 2
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      imagePullSecrets:
      - name: registry
      containers:
      - name: app
        image: registry.example.com/acme/web:1.0.0
