image: {repository: registry.example/web, tag: ""}
worker:
  image: {repository: registry.example/web, tag: ""}
flavoured:
  image: {repository: registry.example/files, tag: null, flavour: alpine}
prefixed:
  image: {repository: registry.example/proxy, tag: ""}
pinned:
  image: {registry: registry.example, repository: board, tag: 1.0.0, sha: ""}
wholeImage: registry.example/report:1.0.0
mail:
  followsGlobal: true
  image: {repository: registry.example/mail}
global:
  imageTag: 0.9.0
