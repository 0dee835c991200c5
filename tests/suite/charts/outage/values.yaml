repository: registry.example/web
# How the pods behave in the test bed.
fate: ready
