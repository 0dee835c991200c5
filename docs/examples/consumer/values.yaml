repo: acme/web
# Only the first install uses this tag.
image: ghcr.io/acme/web:1.0.0
# Long enough for the group to rebalance, and for new pods to get messages.
bake: 5m
minReplicas: 0
# More pods than partitions would be idle.
maxReplicas: 6
triggers:
- type: kafka
  metadata:
    bootstrapServers: kafka.kafka.svc:9092
    consumerGroup: orders
    topic: orders
    lagThreshold: "50"
    # Must match the consumer's auto.offset.reset.
    offsetResetPolicy: earliest
