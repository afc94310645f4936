# One section for each alias in Chart.yaml. With several control-plane nodes, add hostAliases as in chart/presets/kops.yaml.
etcd-main:
  clusterName: production-main
  etcd:
    endpoints:
      - https://127.0.0.1:4001
    tls: &tls
      hostPath:
        cacert: /srv/kubernetes/kube-apiserver/etcd-ca.crt
        cert: /srv/kubernetes/kube-apiserver/etcd-client.crt
        key: /srv/kubernetes/kube-apiserver/etcd-client.key
etcd-events:
  clusterName: production-events
  etcd:
    endpoints:
      - https://127.0.0.1:4002
    tls: *tls
