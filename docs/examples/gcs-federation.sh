#!/bin/sh
# Lets a self-managed cluster access a Google Cloud Storage bucket through Workload Identity Federation.
# This script is untested. It requires gcloud, kubectl and jq, and writes two files to the current directory.
# Afterwards, install the chart with gcs-federation-values.yaml.
#
# Usage: sh gcs-federation.sh PROJECT_NUMBER BUCKET [NAMESPACE [SERVICE_ACCOUNT]]
set -eu

project_number=${1:?PROJECT_NUMBER is required}
bucket=${2:?BUCKET is required}
namespace=${3:-kube-system}
service_account=${4:-etcd-upkeep}
pool=projects/$project_number/locations/global/workloadIdentityPools/clusters

# Register the cluster's issuer and public keys in gcloud's current project, which must be that of PROJECT_NUMBER.
# Upload the keys again whenever they change.
issuer=$(kubectl get --raw /.well-known/openid-configuration | jq -r .issuer)
kubectl get --raw /openid/v1/jwks >jwks.json
gcloud iam workload-identity-pools create clusters --location=global
gcloud iam workload-identity-pools providers create-oidc prod --location=global --workload-identity-pool=clusters \
  --issuer-uri="$issuer" --attribute-mapping=google.subject=assertion.sub --jwk-json-path=jwks.json

# Grant the Kubernetes service account access to the bucket.
gcloud storage buckets add-iam-policy-binding "gs://$bucket" --role=roles/storage.objectUser \
  --member="principal://iam.googleapis.com/$pool/subject/system:serviceaccount:$namespace:$service_account"

# Store the credential configuration, which contains no secret. etcd-upkeep can only read the token from a file.
gcloud iam workload-identity-pools create-cred-config "$pool/providers/prod" \
  --credential-source-file=/var/run/google/token --output-file=credentials.json
kubectl -n "$namespace" create secret generic google-federation --from-file=credentials.json
