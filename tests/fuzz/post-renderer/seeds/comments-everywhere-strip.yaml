apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  template:
    spec:
      containers:
      # above the item
      - name: app # the name
        # above the image
        image: ghcr.io/acme/web:1.0.0 # own comment: image: x
        # below the image
        tty: true
# the end