apiVersion: v2
name: matrix
description: A workload with an init container and a sidecar, and a switch for each trap of the matrix
version: 0.1.0
appVersion: "1.0.0"
kubeVersion: ">=1.31.0-0"
