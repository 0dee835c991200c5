followsGlobal: false
image: {repository: registry.example/service, tag: ""}
