# The main etcd of kOps. Keep etcd-manager's own backups: kOps supports no others (docs/restore-distributions.md).
#
# For the events etcd, install a second release with a different clusterName, port 4002, and the names etcd-events-a and so on.
clusterName: my-kops
etcd:
  endpoints:
    - https://127.0.0.1:4001
  tls:
    hostPath: # under /etc/srv on Container-Optimized OS
      cacert: /srv/kubernetes/kube-apiserver/etcd-ca.crt
      cert: /srv/kubernetes/kube-apiserver/etcd-client.crt
      key: /srv/kubernetes/kube-apiserver/etcd-client.key
  # A run checks no disk space, because etcd's data directory has another path on each node.
# The members' names resolve only in etcd-manager's pod, and their certificates do not include the node IPs. With several
# control-plane nodes, list etcd-MEMBER.internal.CLUSTER for each of the cluster's etcdMembers, with the IP of the node in that
# member's instance group. With one node, set this to [].
#
# Update the addresses after each rolling update of the control plane. Until then, runs only back up, and exit with 5.
hostAliases:
  - ip: 10.0.0.1
    hostnames: [etcd-a.internal.my-cluster.example.com]
  - ip: 10.0.0.2
    hostnames: [etcd-b.internal.my-cluster.example.com]
  - ip: 10.0.0.3
    hostnames: [etcd-c.internal.my-cluster.example.com]
drill:
  kubernetes:
    serviceClusterIPRange: 100.64.0.0/13 # spec.networking.serviceClusterIPRange
