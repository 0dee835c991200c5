# Accepts the image ghcr.io/acme/web only if one workflow has signed it, in a run for a Git tag.
# Applies in namespaces with the label policy.sigstore.dev/include=true. By default, an image that no policy covers is
# refused there.
apiVersion: policy.sigstore.dev/v1beta1
kind: ClusterImagePolicy
metadata:
  name: web-is-signed
spec:
  images:
  - glob: ghcr.io/acme/web:*
  - glob: ghcr.io/acme/web@*
  authorities:
  - keyless:
      url: https://fulcio.sigstore.dev
      identities:
      - issuer: https://token.actions.githubusercontent.com
        subjectRegExp: ^https://github\.com/acme/web/\.github/workflows/release\.yaml@refs/tags/.+$
        # If you deploy the commits of main, write this instead:
        # subject: https://github.com/acme/web/.github/workflows/release.yaml@refs/heads/main
