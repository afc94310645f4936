# Google Cloud Storage with Workload Identity Federation, from a cluster outside Google: no key is stored. The Secret has the
# file that `gcloud iam workload-identity-pools create-cred-config` writes with --credential-source-file=/google-token/token.
clusterName: production
backup:
  store: gs://etcd-backups/kubernetes
  gcs:
    existingSecret: google-federation
drill:
  enabled: true
extraVolumes:
  - name: google-token
    projected:
      sources:
        - serviceAccountToken:
            audience: //iam.googleapis.com/projects/1234/locations/global/workloadIdentityPools/clusters/providers/production
            path: token
extraVolumeMounts:
  - name: google-token
    mountPath: /google-token
    readOnly: true
