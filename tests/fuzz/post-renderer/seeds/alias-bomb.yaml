a: &a [x, x]
b: &b [*a, *a, *a]
c: &c [*b, *b, *b]
d: &d [*c, *c, *c]
e: &e [*d, *d, *d]
f: &f [*e, *e, *e]
g: &g [*f, *f, *f]
h: &h [*g, *g, *g]
i: &i [*h, *h, *h]
apiVersion: apps/v1
kind: Deployment
spec: {template: {spec: {containers: *i}}}
