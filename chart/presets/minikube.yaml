# minikube. Untested: it follows minikube's source. It is kubeadm with other directories.
etcd:
  tls:
    hostPath:
      cacert: /var/lib/minikube/certs/etcd/ca.crt
      cert: /var/lib/minikube/certs/etcd/healthcheck-client.crt
      key: /var/lib/minikube/certs/etcd/healthcheck-client.key
backup:
  hostPath: /data/etcd-upkeep # minikube keeps /data when it restarts, but may lose /var/backups
