apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  template:
    spec:
      containers:
        [
          {
            name: app, # the name
            # above
            image: ghcr.io/acme/web:1.0.0, # own
            # below
            tty: true
          },
          {
            name: last, # the name
            image: last:1 # own
          }
        ]
