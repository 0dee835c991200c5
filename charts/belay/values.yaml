# Values of the chart. Unknown keys are rejected (values.schema.json).

# The operator's image. Set the repository to where you pushed it. An empty tag means the chart's appVersion; a digest pins it.
# A packaged chart pins the image that was pushed with it, unless you set one of the three.
image:
  repository: localhost/belay-operator
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent

# Pull secrets for the operator's image.
imagePullSecrets: []

# 1 or 2. The second replica stands by, and takes the Lease within 20 seconds.
replicas: 1

# Name of the Deployment, of the roles and of the Lease. Empty: RELEASE-operator if the release's name contains
# "belay", RELEASE-belay-operator otherwise.
fullnameOverride: ""

# The prefix of every annotation that Belay reads or writes.
annotationPrefix: belay.dev

# cluster: workloads of every namespace. namespace: only those in the Helm release's namespace.
scope: cluster

# The kinds of workload that Belay follows: Deployment, StatefulSet, CronJob. The operator gets permissions only for these.
kinds: [Deployment]

statefulSets:
  # An ordered StatefulSet never replaces a broken pod, even after a rollback. true: the operator deletes that pod; this needs
  # the admission policy. false: the target stalls and shows the command.
  deleteStuckPods: false

# Name under which the operator owns images. Pauses always belong to belay-operator-pause.
fieldManager: belay-operator

# To replace another operator: Belay takes over the images of this field manager, and removes ScaledObject pauses that carry
# one of these annotations (full keys).
migrateFrom:
  fieldManager: ""
  pauseMarks: []

crds:
  # Installs and upgrades the four CRDs. They and their objects stay after an uninstall.
  install: true

rbac:
  # Creates ClusterRoles. Set false, with scope: namespace, if you can only write to one namespace. A cluster admin must
  # then grant what `helm template --show-only templates/clusterrole.yaml` prints with true.
  clusterWide: true
  # Lists and watches nodes, to check that an image exists for their platforms.
  nodes: true
  # Aggregates to the default roles: view can read Belay's objects; edit and admin can also annotate Releases.
  aggregateToPeople: true
  # Lets the role edit create Rollbacks and AutomatedRollbackPolicies.
  editCanRollback: false
  # Lets the role edit freeze a namespace. It needs the admission policies, which keep it from changing anything else there.
  editCanFreeze: false
  # With aggregateToPeople: the groups that may read the operator's Lease, from which `kubectl release` learns whether it runs.
  # null: none. On GKE, system:authenticated is every Google account, and is left out.
  leaseReaders: ["system:authenticated"]

admissionPolicy:
  # Installs policies that let the operator change only images, its own annotations and KEDA's pause. null: on Kubernetes
  # 1.33 or newer, if rbac.clusterWide is true. true: always.
  install: null
  # What mutating webhooks change in the operator's requests. The policies cannot tell that from the operator's own changes.
  allowMutations:
    # Prefixes of annotation keys, on the object and its pod template: [autopilot.gke.io/].
    annotations: []
    # Prefixes of label keys, in the same places.
    labels: []
    # Fields of the pod's spec: [tolerations].
    podFields: []
    # Fields of containers: [resources].
    containerFields: []

# What the cluster does when Helm, in a rollback or without the post-renderer, would change an image that Belay updates:
# off, warn, deny, or keep the image and let the rest through. keep is recommended, and needs MutatingAdmissionPolicy
# (Kubernetes 1.36). null: warn if the policies of admissionPolicy are installed, otherwise off.
helmGuard: null

serviceAccount:
  create: true
  # Empty: the name of the Deployment.
  name: ""
  annotations: {}

github:
  # Address of GitHub's REST API; https://HOST/api/v3 for GitHub Enterprise Server.
  url: https://api.github.com
  # Secret with a token. Without one GitHub allows 60 requests an hour, and only for public repositories.
  tokenSecret:
    name: ""
    key: token
  # A GitHub App to sign in as, instead of a token.
  app:
    id: ""
    # Empty: the installation of each repository's owner.
    installationId: ""
    # Secret with the App's private key (PEM).
    keySecret:
      name: ""
      key: key.pem
  # Secret with CA certificates (PEM) for GitHub.
  caSecret:
    name: ""
    key: ca.crt

registry:
  # Signs in to this cloud's registry with the pod's identity: none, aws, google or azure.
  identity: none
  credentials:
    # A Secret of type kubernetes.io/dockerconfigjson with the operator's own credentials.
    secretName: ""
    # Who may use that Secret and the identity, and for what: NAMESPACE=HOST[/PATH]; the namespace may have * and ?.
    # Empty: nothing with scope cluster, everything with scope namespace.
    for: []
  # Reads the pull secrets of pods and of their ServiceAccounts, to check private registries. null: true with scope
  # namespace, false with scope cluster, where each namespace must grant it by a RoleBinding as well.
  readPullSecrets: null
  # Secret with CA certificates (PEM) for registries.
  caSecret:
    name: ""
    key: ca.crt
  # Mirrors for image checks: {docker.io: mirror.example.com}. Image names do not change.
  mirrors: {}
  # Registries that Belay may check and deploy from, HOST or HOST/PATH. Empty: the hosts of the images that run.
  allow: []

# Private repositories that the workloads of a namespace may follow, NAMESPACE=OWNER/NAME; * and ? are wildcards.
# Empty: none with scope cluster and a GitHub token, otherwise all. Public repositories need no entry.
allowRepos: []

# Repositories in which the Rollbacks of a namespace may create GitHub deployments, written as in allowRepos. Empty: none.
allowDeployments: []

analysis:
  # Runs Argo Rollouts' analysis templates for each release, including the ones that are active when you enable it.
  enabled: false
  # The instance id of the Argo Rollouts controller, if it was started with one.
  instanceID: ""

migrations:
  # Runs the Job that a workload names in the annotation `before`, once for each release. It lets the operator create Jobs
  # in the namespaces that it follows.
  enabled: false

argocd:
  # Address of the Argo CD that carries out Rollbacks with the driver argocd. Empty: they are rejected.
  url: ""
  # Secret with a token that may get, update and sync Applications.
  tokenSecret:
    name: ""
    key: token
  # Secret with CA certificates (PEM) for Argo CD.
  caSecret:
    name: ""
    key: ca.crt

notifications:
  # Where Belay reports updates, failures, rollbacks and stalls: [{secretName: deploys}]. Each Secret has the keys "url", the
  # webhook's address, and "key", 24 to 64 bytes in base64 that sign the messages. A webhook can also have the lists
  # "namespaces" and "types", which limit what it gets, and "format": full or text.
  webhooks: []
  # Names this cluster in each message.
  clusterName: ""
  # Secret with CA certificates (PEM) for the webhooks.
  caSecret:
    name: ""
    key: ca.crt

proxy:
  # The HTTP proxy for GitHub, registries, Argo CD, notifications and the cloud's APIs. With it, Belay contacts only the registries in
  # registry.allow, registry.mirrors, registry.credentials.for or allowHosts.
  url: ""
  # Hosts, domains and networks that are reached directly.
  noProxy: []
  # Secret with USER:PASSWORD for the proxy. Restart the operator after changing it.
  credentialsSecret:
    name: ""
    key: credentials

webhook:
  # Secret whose key "secret" has the secrets of the webhook for GitHub and registries, one on each line. Empty: the webhook is off.
  secretName: ""
  port: 8082

# Allows hosts with a loopback, link-local or private address: HOST or HOST:PORT. http:// also allows plain HTTP.
allowHosts: []

# Lets workloads set the annotation image-check: skip.
allowImageCheckSkip: false

# The shortest interval between two polls of a repository. Durations are written like 90s, 30m, 1h30m.
pollInterval: 60s

# If Helm restores an earlier image within this time after a Release became healthy, that counts as a manual rollback.
# Undoing an upgrade that used `belay` never does, unless Belay has updated the workload since.
revertWindow: 1h

# Maximum number of rollouts in progress.
maxConcurrentRollouts: 10

# text or json
logFormat: text

# A log level, or directives such as info,belay_operator=debug.
logFilter: info

# Enough for 1,000 workloads with 30 Releases each: see docs/performance.md.
resources:
  requests:
    cpu: 10m
    memory: 80Mi
  limits:
    memory: 256Mi

# These two security contexts meet the "restricted" Pod Security Standard.
# The IDs are null, because OpenShift assigns its own. Elsewhere the image's user, 65532, applies.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: null
  runAsGroup: null
  fsGroup: null
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# A ServiceMonitor for the Prometheus Operator, whose CRDs must be installed.
serviceMonitor:
  install: false
  interval: 30s
  # Labels that your Prometheus selects ServiceMonitors by.
  labels: {}

# Alerts for the Prometheus Operator: see docs/guide/availability.md. They need the operator's metrics, as from serviceMonitor.
prometheusRule:
  install: false
  labels: {}

# A dashboard in a ConfigMap that Grafana's sidecar finds by its label.
dashboard:
  install: false
  labels:
    grafana_dashboard: "1"

# Limits egress to DNS and these ports, and ingress to the operator's own ports.
networkPolicy:
  install: false
  egressPorts: [443, 6443]

# Environment variables for the operator, such as AWS_ENDPOINT_URL_ECR.
env: {}

podAnnotations: {}
podLabels: {}
nodeSelector: {}
# A node that is not ready or unreachable is tolerated for 30 seconds, unless one of these says otherwise.
tolerations: []
affinity: {}
priorityClassName: ""
