{
	"apiVersion": "apps/v1",
	"kind": "Deployment",
	"metadata": {"name": "web"},
	"spec": {"template": {"spec": {"containers": [
		{
			"name": "app",
			"image": "ghcr.io/acme/web:1.0.0"
		},
		{
			"image": "side:1",
			"name": "side"
		}
	]}}}
}
