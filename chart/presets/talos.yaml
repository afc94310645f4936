# Talos Linux. Its etcd is a system service, and pods should not access its certificates, so they come from a Secret.
#
# The Secret (kube-system, or any other namespace) contains ca.crt, tls.crt and tls.key, which talosctl shows in base64:
#   talosctl -n CONTROL_PLANE get etcdrootsecret etcd -o yaml   # etcdCA.crt
#   talosctl -n CONTROL_PLANE get etcdsecret etcd -o yaml       # etcdAdmin.crt, etcdAdmin.key
# Anyone who can read this Secret controls the cluster. Talos' own commands do not need it: talosctl etcd snapshot, and
# talosctl etcd defrag on one node at a time.
clusterName: my-talos
etcd:
  endpoints: # the control-plane nodes. Their firewall must allow port 2379 from this pod's node
    - https://10.0.0.1:2379
    - https://10.0.0.2:2379
    - https://10.0.0.3:2379
  members: 3
  # Talos 1.14 and later serve no metrics on the client URL, but their etcd 3.7 reports its quota.
  quotaBytes: ""
  tls:
    existingSecret: etcd-client
# Talos has no default storage class, and a PVC without one stays Pending. Choose one of these:
# - a PVC: set storageClass to a name from "kubectl get storageclass"
# - a bucket: set persistence.enabled to false, and uncomment store and s3
backup:
  persistence: # on a node, only /var is persistent, and a restore wipes it on the control plane
    enabled: true
    storageClass: "" # required, unless you have installed a default storage class
  # store: s3://my-bucket/etcd
  # s3: { existingSecret: etcd-backups, region: eu-central-1 }
hostNetwork: false
priorityClassName: "" # the pod runs on workers, where it must not evict other pods
