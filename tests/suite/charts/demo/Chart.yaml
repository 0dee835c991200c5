apiVersion: v2
name: demo
description: A web service that Belay follows, and that KEDA may scale
type: application
version: 0.1.0
