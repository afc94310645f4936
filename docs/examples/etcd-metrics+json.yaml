# A kubeadm patch that also serves etcd's metrics on this node's IP. Replace NODE-IP, and save it under this name in a
# directory on that node. Pass `--patches DIRECTORY` to `kubeadm init`, `kubeadm join` and `kubeadm upgrade`.
# With `--config`, set `patches.directory` in the InitConfiguration or JoinConfiguration instead.
# In an UpgradeConfiguration, set `apply.patches.directory` and `node.patches.directory`.
# etcd uses the last of repeated flags, and kubelet's probes need the first URL.
- op: add
  path: /spec/containers/0/command/-
  value: --listen-metrics-urls=http://127.0.0.1:2381,http://NODE-IP:2381
