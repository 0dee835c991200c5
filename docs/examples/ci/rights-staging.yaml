# The account of a CI job that only waits for staging. It can neither read Secrets nor change a workload.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ci-wait
---
# Belay's chart has added the reading of Belay's own objects to the role `view`.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ci-wait-view
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects:
- {kind: ServiceAccount, name: ci-wait}
