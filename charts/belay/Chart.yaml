apiVersion: v2
name: belay
description: Updates workloads to each new release, and rolls back the ones that fail
type: application
version: 0.1.1
appVersion: 0.1.1
# The CRDs use selectable fields.
kubeVersion: ">=1.31.0-0"
