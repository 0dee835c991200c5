apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  template:
    spec:
      containers:
      - image: first:1
        "image": "second:1" # two
        name: app
        image: third:1
        name: app
      - {image: a, name: side, image: b, image: c}
