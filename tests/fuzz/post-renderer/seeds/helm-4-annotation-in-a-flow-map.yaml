apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations: {a: "\U0001F600 ok", postrenderer.helm.sh/postrender-filename: 'web/templates/x.yaml'}
spec:
  template:
    spec:
      containers:
      - name: app
        image: &img 'nginx:1.0'
