apiVersion: v2
name: consumer
description: A Kafka consumer that KEDA scales by its lag, down to zero
version: 1.0.0
