# Accepts the image ghcr.io/acme/web only if one workflow has signed it, in a run for a Git tag.
apiVersion: policies.kyverno.io/v1
kind: ImageValidatingPolicy
metadata:
  name: web-is-signed
spec:
  validationActions: [Deny]
  # Kyverno extends a policy for pods to the workloads and Jobs that create them.
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods]}
  matchImageReferences:
  - glob: ghcr.io/acme/web
  - glob: ghcr.io/acme/web:*
  - glob: ghcr.io/acme/web@*
  attestors:
  - name: acme
    cosign:
      keyless:
        identities:
        - issuer: https://token.actions.githubusercontent.com
          subjectRegExp: ^https://github\.com/acme/web/\.github/workflows/release\.yaml@refs/tags/.+$
          # If you deploy the commits of main, write this instead:
          # subject: https://github.com/acme/web/.github/workflows/release.yaml@refs/heads/main
      ctlog: {url: "https://rekor.sigstore.dev"}
  validations:
  - message: the image is not signed by the release workflow of acme/web
    expression: images.all(kind, images[kind].all(image, verifyImageSignatures(image, [attestors.acme]) > 0))
