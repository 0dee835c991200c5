apiVersion: v2
name: written
version: 0.1.0
appVersion: 1.0.0
