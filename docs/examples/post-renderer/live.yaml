# A short example of `kubectl get deployment web -n shop -o yaml --show-managed-fields`.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: shop
  annotations:
    belay.dev/release: web-c9a52c1
    belay.dev/repo: acme/web
    meta.helm.sh/release-name: web
    meta.helm.sh/release-namespace: shop
  managedFields:
  - manager: belay-operator
    operation: Apply
    apiVersion: apps/v1
    time: "2026-01-12T14:30:00Z"
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          f:belay.dev/release: {}
      f:spec:
        f:template:
          f:spec:
            f:containers:
              k:{"name":"app"}:
                .: {}
                f:image: {}
                f:name: {}
  - manager: helm
    operation: Update
    apiVersion: apps/v1
    time: "2026-01-05T09:00:00Z"
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          .: {}
          f:belay.dev/repo: {}
          f:meta.helm.sh/release-name: {}
          f:meta.helm.sh/release-namespace: {}
      f:spec:
        f:replicas: {}
        f:selector: {}
        f:template:
          f:metadata:
            f:labels:
              .: {}
              f:app: {}
          f:spec:
            f:containers:
              k:{"name":"app"}:
                .: {}
                f:name: {}
spec:
  replicas: 2
  selector:
    matchLabels:
      app: web
  template:
    metadata:
      labels:
        app: web
    spec:
      containers:
      - name: app
        image: registry.example/web:1.1.0
