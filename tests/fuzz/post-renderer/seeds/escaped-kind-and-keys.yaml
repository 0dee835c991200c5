"apiVersion": "apps\/v1"
"k\u0069nd": "Deploy\x6dent"
"metadata": {"name": "web"}
"spec":
  "templ\U00000061te":
    spec:
      "cont\x61iners":
      - name: app
        image: ghcr.io/acme/web:1.0.0
