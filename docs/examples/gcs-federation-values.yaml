# Chart values for Google Cloud Storage with Workload Identity Federation. Run gcs-federation.sh first.
# Replace the cluster name, the bucket and PROJECT_NUMBER.
clusterName: prod
backup:
  store: gs://my-bucket/etcd
  gcs:
    existingSecret: google-federation
# A service account token whose audience is the identity provider.
extraVolumes:
  - name: google-token
    projected:
      sources:
        - serviceAccountToken:
            path: token
            audience: https://iam.googleapis.com/projects/PROJECT_NUMBER/locations/global/workloadIdentityPools/clusters/providers/prod
extraVolumeMounts:
  - name: google-token
    mountPath: /var/run/google
    readOnly: true
