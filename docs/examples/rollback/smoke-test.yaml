# Rolls `web` back when a smoke test reports SmokeTest=False on the running Release.
# "Policies" in docs/guide/rollback.md shows how the test reports that.
apiVersion: belay.dev/v1alpha1
kind: AutomatedRollbackPolicy
metadata:
  name: web
spec:
  targetName: web
  enabled: true
  trigger: {conditionType: SmokeTest, conditionStatus: "False"}   # default: RollbackRequired is True
  rollbackTemplate:
    spec: {driver: native}   # Belay itself puts the old image back
---
# The account of the smoke test.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: smoke
---
# The test writes a condition of the Release, which the role `edit` does not allow.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: smoke
rules:
- apiGroups: [belay.dev]
  resources: [releases/status]
  verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: smoke
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: smoke}
subjects:
- {kind: ServiceAccount, name: smoke}
---
# The test also looks up which Release is running.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: smoke-view
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects:
- {kind: ServiceAccount, name: smoke}
