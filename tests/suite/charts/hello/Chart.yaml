apiVersion: v2
name: hello
description: One Deployment, and a hook Job before each upgrade
version: 0.1.0
appVersion: "1.0.0"
kubeVersion: ">=1.31.0-0"
