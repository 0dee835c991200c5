#!/usr/bin/env bash
# Prints a kubeconfig for a ServiceAccount in the cluster of your current context.
# Its token is valid until you delete the Secret ACCOUNT-token.
set -euo pipefail
namespace=${1:?usage: kubeconfig.sh NAMESPACE ACCOUNT}
account=${2:?usage: kubeconfig.sh NAMESPACE ACCOUNT}

kubectl get serviceaccount "$account" -n "$namespace" > /dev/null
# Clouds limit the tokens of `kubectl create token` to a day or two, so this asks for one that lasts.
kubectl apply -n "$namespace" -f - > /dev/null << END
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: $account-token
  annotations: {kubernetes.io/service-account.name: $account}
END
kubectl wait "secret/$account-token" -n "$namespace" --for=jsonpath='{.data.token}' --timeout=1m > /dev/null
token=$(kubectl get "secret/$account-token" -n "$namespace" -o go-template='{{.data.token | base64decode}}')
cluster=$(kubectl config view --minify --flatten -o jsonpath='{.clusters[0].cluster}')

cat << END
apiVersion: v1
kind: Config
current-context: ci
contexts:
- name: ci
  context: {cluster: ci, user: ci}
clusters:
- name: ci
  cluster: $cluster
users:
- name: ci
  user: {token: $token}
END
