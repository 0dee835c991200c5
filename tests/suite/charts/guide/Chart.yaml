apiVersion: v2
name: guide
description: The chart of docs/recipes/helm.md, one Deployment that Belay is asked to follow
version: 0.1.0
appVersion: "1.0.0"
