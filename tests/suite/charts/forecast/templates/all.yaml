apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  labels: {app.kubernetes.io/managed-by: somebody}
  annotations:
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      # Values that the API server writes differently are no drift.
      automountServiceAccountToken: no
      volumes:
      - name: config
        configMap: {name: web, defaultMode: 0440}
      containers:
      - name: app
        image: registry.example/web:1.0.0
        ports: [{containerPort: 80}]
        securityContext: {}
        resources:
          limits: {cpu: 1000m, memory: 1024Mi}
        env:
        - {name: LEVEL, value: info}
        - {name: GONE, value: soon}
        - {name: EMPTY, value: ""}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  maxReplicas: 9
---
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data: {ca.crt: none, other: same}
---
apiVersion: v1
kind: Secret
metadata: {name: web}
stringData: {password: hunter1}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: web}
spec: {scaleTargetRef: {name: other}, maxReplicaCount: 3}
