apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  template:
    spec:
      containers:
      - ? image
        : ghcr.io/acme/web:1.0.0
        ? name
        : app
