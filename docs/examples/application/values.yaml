repo: acme/web
# Only the first install uses this tag.
image: ghcr.io/acme/web:1.0.0
bake: 1m
logLevel: info
