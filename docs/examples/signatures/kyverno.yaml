apiVersion: policies.kyverno.io/v1
kind: ImageValidatingPolicy
metadata:
  name: signed-by-acme
spec:
  validationActions: [Deny]
  # Kyverno extends a policy for pods to the workloads and Jobs that create them.
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods]}
  matchImageReferences:
  - glob: ghcr.io/acme/*
  attestors:
  - name: acme
    cosign:
      keyless:
        identities:
        - issuer: https://token.actions.githubusercontent.com
          subjectRegExp: ^https://github\.com/acme/
      ctlog: {url: "https://rekor.sigstore.dev"}
  validations:
  - message: the image is not signed by acme
    expression: images.all(kind, images[kind].all(image, verifyImageSignatures(image, [attestors.acme]) > 0))
