# One image under several keys, as `kubectl release values` meets it in public charts.
repository: registry.example/web
tag: ""
# A digest takes the place of the tag.
digest: ""
cleanup: {tag: 1.0.0}
migration: {tag: 1.0.0}
