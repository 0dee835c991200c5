# A workflow for GitHub Actions that lets Belay roll out each commit's image in staging, and then in production.
# The chart is deployed separately. Both environments need the account in rights.yaml. docs/recipes/staging.md explains it.
# Give your server belay.dev/mode: manual, and belay.dev/fail-fast: "true".
# Write Belay's repository in place of OWNER/belay.
name: Deploy the image
on:
  push:
    branches: [main]
permissions:
  contents: read
jobs:
  staging:
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      packages: write
    # The next commit must not replace this one while your tests run.
    concurrency: staging
    env:
      NAMESPACE: shop-staging
    outputs:
      tag: ${{ steps.image.outputs.version }}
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
        kubeconfig: ${{ secrets.STAGING_KUBECONFIG }}
    - uses: OWNER/belay/plugins/actions/deploy@v0.11.0
      with:
        # The name of the Deployment. Belay also watches the other workloads with its image.
        target: web
        namespace: ${{ env.NAMESPACE }}
        tag: ${{ steps.image.outputs.version }}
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

  # This job is separate, so that it can wait for a reviewer while staging moves on.
  production:
    needs: staging
    runs-on: ubuntu-24.04
    # You can give this environment required reviewers in the repository's settings.
    environment: production
    concurrency: production
    env:
      NAMESPACE: shop
    steps:
    - uses: actions/checkout@v5
    - uses: OWNER/belay/plugins/actions/setup@v0.11.0
      with:
        kubeconfig: ${{ secrets.PRODUCTION_KUBECONFIG }}
    - uses: OWNER/belay/plugins/actions/deploy@v0.11.0
      with:
        target: web
        namespace: ${{ env.NAMESPACE }}
        tag: ${{ needs.staging.outputs.tag }}
    - name: Test the deployed commit
      # Put your own test here.
      id: test
      run: ./smoke-test.sh
    - name: Go back, because the test has failed
      # If the deployment itself fails, it has been undone already.
      if: failure() && steps.test.outcome == 'failure'
      env:
        TAG: ${{ needs.staging.outputs.tag }}
      run: kubectl release rollback web --namespace "$NAMESPACE" --from "$TAG" --yes --wait --reason "The job's test has failed"
