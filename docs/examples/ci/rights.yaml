# The account of a CI job that runs Helm with the post-renderer, and `kubectl release deploy`.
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
# The role `edit` does not cover KEDA's ScaledObjects. Helm needs them if your chart has one, and the post-renderer lists them
# before it lets a chart change a replica count. Add any other custom resources of your chart here.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ci-custom-resources
rules:
- apiGroups: [keda.sh]
  resources: [scaledobjects]
  verbs: [get, list, watch, create, update, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ci-custom-resources
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ci-custom-resources}
subjects:
- {kind: ServiceAccount, name: ci}
