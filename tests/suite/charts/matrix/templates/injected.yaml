{{- if .Values.injected }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ .Release.Namespace }}
webhooks:
# It has no rules, so it is never called.
- name: web.example.test
  admissionReviewVersions:
  - v1
  sideEffects: None
  clientConfig:
    caBundle: Cg==
    service: {name: web, namespace: {{ .Release.Namespace }}}
---
apiVersion: v1
kind: Secret
metadata:
  name: tls
data:
  ca.crt: ""
stringData:
  password: hunter1
{{- end }}
