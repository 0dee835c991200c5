apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  template:
    spec:
      containers:
      - name: a
        image:
      - name: b
        image: # none
      - name: c
        image: ~
      - name: d
        image: null # none
      - name: e
        image: ""
      - {name: f, image: , tty: true}
      - {name: g, image}
