version: 2
updates:
- package-ecosystem: cargo
  directory: /
  schedule:
    interval: weekly
  groups:
    # kube accepts only one version of k8s-openapi, so they must move together.
    kubernetes:
      patterns: ["kube*", k8s-openapi]
    compatible:
      update-types: [minor, patch]
- package-ecosystem: github-actions
  directory: /
  schedule:
    interval: weekly
  groups:
    actions:
      patterns: ["*"]
