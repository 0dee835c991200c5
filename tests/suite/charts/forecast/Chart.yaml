apiVersion: v2
name: forecast
description: Fields of many shapes for others to change
version: 0.1.0
