apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  template:
    spec:
      containers:
      - name: app
        image: &a |+
          ghcr.io/acme/web:1.0.0


        tty: true
