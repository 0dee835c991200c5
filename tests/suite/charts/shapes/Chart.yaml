apiVersion: v2
name: shapes
version: 0.1.0
