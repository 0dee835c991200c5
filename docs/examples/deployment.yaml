# A web service that follows the releases 1.x of acme/web.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations:
    belay.dev/repo: acme/web
    belay.dev/range: ^1
    # How long new pods must stay available. The default is 1m; this is short for the examples.
    belay.dev/bake: 2s
spec:
  replicas: 2
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      containers:
      - name: app
        image: ghcr.io/acme/web:1.0.0
        ports:
        - containerPort: 8080
