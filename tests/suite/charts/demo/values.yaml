image:
  registry: registry.example
  tag: 1.0.0
motd: hello
# KEDA owns the number of replicas.
keda: false
