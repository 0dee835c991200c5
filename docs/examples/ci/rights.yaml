# The account of a CI job that runs Helm with `belay`, and `kubectl release deploy`.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ci
---
# Belay's chart has added the reading of Belay's own objects to the role `edit`.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ci-edit
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects:
- {kind: ServiceAccount, name: ci}
---
# Before `belay` lets a chart change a replica count, it checks that no autoscaler owns it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: list-scaledobjects
rules:
- apiGroups: [keda.sh]
  resources: [scaledobjects]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ci-list-scaledobjects
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: list-scaledobjects}
subjects:
- {kind: ServiceAccount, name: ci}
