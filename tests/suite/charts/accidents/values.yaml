repository: registry.example/web
tag: 1.0.0
range: ^1
motd: first
# The phase of a hook that the API server refuses.
fails: ""
# Adds a pre-upgrade hook that no node runs, so Helm waits until the test ends it.
waits: false
# The value of the annotation `hold`, if the chart is to set one.
hold: ""
# Adds a second Deployment with this tag, which follows the 3.x versions.
searchTag: ""
