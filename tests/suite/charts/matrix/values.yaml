image:
  repository: registry.example/web
  tag: ""
# Whether Belay is asked to follow the workload.
follow: true
# Whether the workload says that its updates need no hook. `belay` refuses a migration hook
# otherwise.
skipHooks: true
# A value that only the ConfigMap shows.
lag: "5"
# No pods: nothing here is about them, and a rollout shows in ReplicaSets all the same. `none` drops the line.
replicas: 0
# A Deployment that is a hook, with a container of the same name.
hook: false
# The workload inside a `kind: List`.
list: false
# A second workload of the same name, in this namespace.
other: ""
# An object that the API server refuses, applied after the workload: the upgrade fails late.
bad: false
# A migration hook, a Job and a CronJob with the workload's image, and one that is pinned.
jobs: false
# A HorizontalPodAutoscaler that has no metrics, and so leaves the number as it is.
autoscaling: false
# Objects with placeholders for a controller to fill in.
injected: false
