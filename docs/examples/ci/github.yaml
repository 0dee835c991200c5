# A job for GitHub Actions that gets the post-renderer and deploys with it. It needs Helm 3 or 4, and access to your cluster.
# Write Belay's repository in place of OWNER/belay.
name: Deploy
on:
  push:
    branches: [main]
permissions:
  contents: read
jobs:
  deploy:
    runs-on: ubuntu-24.04
    steps:
    - uses: actions/checkout@v5
    - uses: OWNER/belay/plugins/actions/setup@v0.11.0
    # Keep the login to your cluster and the values files that your job has today.
    - run: helm upgrade --install web ./chart --namespace shop --post-renderer belay
