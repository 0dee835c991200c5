# A job for GitHub Actions that deploys each commit's chart and image in one rollout, and undoes both if they fail.
# It needs the rights in rights.yaml. docs/guide/ci.md explains it.
# Give your server belay.dev/mode: manual, and belay.dev/fail-fast: "true".
# Write Belay's repository in place of OWNER/belay.
name: Deploy the commit
on:
  push:
    branches: [main]
permissions:
  contents: read
  packages: write
# Helm can run only one upgrade of a release at a time.
concurrency: ${{ github.workflow_ref }}
jobs:
  deploy:
    runs-on: ubuntu-24.04
    env:
      NAMESPACE: shop
    steps:
    - uses: actions/checkout@v5
    # These four steps build the image. Yours can differ, but must have pushed it when they end.
    - uses: docker/login-action@v4
      with:
        registry: ghcr.io
        username: ${{ github.actor }}
        password: ${{ github.token }}
    - uses: docker/metadata-action@v6
      id: image
      with:
        images: ghcr.io/${{ github.repository }}
        # This makes a tag such as sha-37ac90e.
        tags: type=sha
    - name: Look for the image of an earlier attempt
      # A second build would give the same tag another digest.
      id: earlier
      if: github.run_attempt != '1'
      env:
        IMAGE: ${{ steps.image.outputs.tags }}
      run: if docker buildx imagetools inspect "$IMAGE"; then echo built=true >> "$GITHUB_OUTPUT"; fi
    - uses: docker/build-push-action@v7
      if: steps.earlier.outputs.built != 'true'
      with:
        context: .
        push: true
        tags: ${{ steps.image.outputs.tags }}
    - uses: OWNER/belay/plugins/actions/setup@v0.11.0
      with:
        kubeconfig: ${{ secrets.KUBECONFIG }}
    - uses: OWNER/belay/plugins/actions/deploy@v0.11.0
      with:
        # The name of the Deployment. Belay also watches the other workloads with its image.
        target: web
        namespace: ${{ env.NAMESPACE }}
        tag: ${{ steps.image.outputs.version }}
        release: web
        chart: ./chart
        helm-args: --values values.yaml
    - name: Test the deployed commit
      # Put your own test here.
      id: test
      run: ./smoke-test.sh
    - name: Go back, because the test has failed
      # If the deployment itself fails, it has been undone already.
      if: failure() && steps.test.outcome == 'failure'
      env:
        TAG: ${{ steps.image.outputs.version }}
      run: kubectl release rollback web --namespace "$NAMESPACE" --from "$TAG" --yes --wait --reason "The job's test has failed"
