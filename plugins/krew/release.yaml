# What krew knows of the plugin. `cargo xtask dist` fills it in for the archives that it finds, and with `--url`.
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: release
spec:
  version: {{ .TagName }}
  homepage: https://belay.invalid
  shortDescription: Roll, inspect and undo image releases
  description: |
    Shows what image a workload runs, what it should run, who owns the field
    (managedFields) and why it does not move; rolls back safely next to Helm.
    Works with the operator of Belay; field ownership is shown of any object
    of any cluster.
  caveats: |
    For completion in the shell, with kubectl 1.26 or later:
      kubectl release completion kubectl > "${KREW_ROOT:-$HOME/.krew}/bin/kubectl_complete-release"
      chmod +x "${KREW_ROOT:-$HOME/.krew}/bin/kubectl_complete-release"
  platforms:
  - selector:
      matchLabels: {os: linux, arch: amd64}
    {{addURIAndSha "https://belay.invalid/releases/download/{{ .TagName }}/kubectl-release-{{ .TagName }}-linux-amd64.tar.gz" .TagName }}
    bin: kubectl-release
  - selector:
      matchLabels: {os: linux, arch: arm64}
    {{addURIAndSha "https://belay.invalid/releases/download/{{ .TagName }}/kubectl-release-{{ .TagName }}-linux-arm64.tar.gz" .TagName }}
    bin: kubectl-release
  - selector:
      matchLabels: {os: darwin, arch: amd64}
    {{addURIAndSha "https://belay.invalid/releases/download/{{ .TagName }}/kubectl-release-{{ .TagName }}-darwin-amd64.tar.gz" .TagName }}
    bin: kubectl-release
  - selector:
      matchLabels: {os: darwin, arch: arm64}
    {{addURIAndSha "https://belay.invalid/releases/download/{{ .TagName }}/kubectl-release-{{ .TagName }}-darwin-arm64.tar.gz" .TagName }}
    bin: kubectl-release
  - selector:
      matchLabels: {os: windows, arch: amd64}
    {{addURIAndSha "https://belay.invalid/releases/download/{{ .TagName }}/kubectl-release-{{ .TagName }}-windows-amd64.tar.gz" .TagName }}
    bin: kubectl-release.exe
