items:
- kind: List
  items:
  - {kind: Deployment, apiVersion: apps/v1, metadata: {name: a}, spec: {template: {spec: {containers: [{name: app, image: a:1}]}}}}
  apiVersion: v1
- {kind: Deployment, apiVersion: apps/v1, metadata: {name: b}, spec: {template: {spec: {containers: [{name: app, image: b:1}]}}}}
kind: List
apiVersion: v1
