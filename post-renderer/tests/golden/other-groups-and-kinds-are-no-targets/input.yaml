apiVersion: apps.example.com/v1
kind: Deployment
metadata:
  name: web
spec:
  template:
    spec:
      containers:
      - name: app
        image: web:1
---
apiVersion: batch/v1
kind: Job
metadata: {name: Deployment}
spec: {template: {spec: {containers: [{name: app, image: x}]}}}
---
apiVersion: extensions/v1beta1
kind: DaemonSet
spec: {template: {spec: {containers: [{name: app, image: x}]}}}
