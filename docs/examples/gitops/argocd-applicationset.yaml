# An Argo CD ApplicationSet that installs etcd-upkeep in every registered cluster. See docs/gitops.md.
apiVersion: argoproj.io/v1alpha1
kind: ApplicationSet
metadata:
  name: etcd-upkeep
  namespace: argocd
spec:
  goTemplate: true
  goTemplateOptions: [missingkey=error]
  generators:
    - clusters: {}
  template:
    metadata:
      name: etcd-upkeep-{{ .nameNormalized }}
    spec:
      project: default
      sources:
        - repoURL: oci://localhost/etcd-upkeep/charts/etcd-upkeep
          path: "."
          targetRevision: 0.6.3
          helm:
            releaseName: etcd-upkeep
            valueFiles:
              # The values that all clusters share, such as argocd-shared-values.yaml.
              - $values/etcd-upkeep/values.yaml
            valuesObject:
              # Determines the prefix in the bucket and the time of the daily run.
              clusterName: "{{ .nameNormalized }}"
        - repoURL: https://git.example.com/platform.git # your repository with the shared values
          targetRevision: main
          ref: values
      destination:
        server: "{{ .server }}"
        namespace: kube-system
