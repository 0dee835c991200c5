apiVersion: v2
name: outage
version: 0.1.0
