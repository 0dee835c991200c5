repository: registry.example/web
tag: 1.0.0
range: ^1
# With an approval, Belay pins each image to its digest.
approval: minor
motd: first
# The phase of a hook that the API server refuses.
fails: ""
# Adds a pre-upgrade hook that no node runs, so Helm waits until the test ends it. With `followed`, it has the followed image.
waits: false
# Adds a migration as a hook of upgrades and rollbacks, and its account.
migrates: false
# Adds a count of replicas and an autoscaler.
autoscaled: false
# The value of the annotation `hold`, if the chart is to set one.
hold: ""
# Adds a second Deployment with this tag, which follows the 3.x versions.
searchTag: ""
