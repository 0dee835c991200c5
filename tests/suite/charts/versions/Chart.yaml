apiVersion: v2
name: versions
description: One workload for each way in which charts take a version from their values
version: 0.1.0
appVersion: 1.0.0
dependencies:
- {name: service, version: 0.1.0, alias: api}
- {name: service, version: 0.1.0, alias: search}
- {name: service, version: 0.1.0, alias: mail}
