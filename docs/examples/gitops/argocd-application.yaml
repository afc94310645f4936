# An Argo CD Application for one kubeadm cluster, with backups in S3 and Prometheus alerts. See docs/gitops.md.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: etcd-upkeep
  namespace: argocd
spec:
  project: default
  source:
    repoURL: oci://localhost/etcd-upkeep/charts/etcd-upkeep
    path: "."
    targetRevision: 0.6.3
    helm:
      valuesObject:
        clusterName: production
        backup:
          store: s3://etcd-backups/kubernetes?forcePathStyle=true
          s3:
            existingSecret: etcd-backups # create this Secret first
            region: eu-central-1
            endpoint: https://s3.example.com
        prometheusRule:
          enabled: true
          runs: { enabled: false } # these alerts need a Pushgateway or node_exporter: see the `metrics` values
          labels:
            release: kube-prometheus-stack # the label that your Prometheus selects rules by
  destination:
    server: https://kubernetes.default.svc
    namespace: kube-system
  syncPolicy:
    automated:
      prune: true
      selfHeal: true
    syncOptions:
      # Lets the PrometheusRule wait until the Prometheus operator is installed.
      - SkipDryRunOnMissingResource=true
