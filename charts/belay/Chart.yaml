apiVersion: v2
name: belay
description: Follows GitHub releases, rolls only the image, judges the rollout, and takes it back if it fails
type: application
version: 0.1.0
appVersion: 0.1.0
# The CRDs have selectable fields.
kubeVersion: ">=1.31.0-0"
