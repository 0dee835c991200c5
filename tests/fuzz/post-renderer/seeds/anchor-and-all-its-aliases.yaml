apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  template:
    spec:
      containers:
      - name: app
        image: &img web:1
      - name: side
        image: *img # alias
      - {name: more, image: *img }
