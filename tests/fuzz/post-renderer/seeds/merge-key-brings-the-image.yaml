x: &base
  image: base:1
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  template:
    spec:
      containers:
      - <<: *base # base
        name: app
      - {<<: *base, name: side}
