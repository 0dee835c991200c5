apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  annotations:
    belay.dev/repo: {{ .Values.repo }}
    belay.dev/range: ^1
    belay.dev/bake: {{ .Values.bake }}
    belay.dev/scaledobject: {{ .Release.Name }}
spec:
  # No `replicas`: KEDA owns the number.
  selector:
    matchLabels:
      app: {{ .Release.Name }}
  template:
    metadata:
      labels:
        app: {{ .Release.Name }}
    spec:
      containers:
      - name: app
        image: {{ .Values.image }}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: {{ .Release.Name }}
spec:
  scaleTargetRef:
    name: {{ .Release.Name }}
  minReplicaCount: {{ .Values.minReplicas }}
  maxReplicaCount: {{ .Values.maxReplicas }}
  triggers:
    {{- toYaml .Values.triggers | nindent 4 }}
---
# On a quiet topic, the first message that crashes a version may come after its bake.
apiVersion: belay.dev/v1alpha1
kind: AutomatedRollbackPolicy
metadata:
  name: {{ .Release.Name }}
spec:
  targetName: {{ .Release.Name }}
  enabled: true
  trigger: {conditionType: Available, conditionStatus: "False"}
  rollbackTemplate:
    spec: {driver: native}
