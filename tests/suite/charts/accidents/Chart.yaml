apiVersion: v2
name: accidents
version: 0.1.0
