# A kubeadm patch that lets etcd defragment for six minutes (24 probes that time out after 15 seconds) before kubelet kills it.
# Save it under this name in a directory on each control-plane node, and pass `--patches DIRECTORY` to `kubeadm init`,
# `kubeadm join` and `kubeadm upgrade`.
# With `--config`, set `patches.directory` in the InitConfiguration or JoinConfiguration instead.
# In an UpgradeConfiguration, set `apply.patches.directory` and `node.patches.directory`.
apiVersion: v1
kind: Pod
metadata: { name: etcd, namespace: kube-system }
spec:
  containers:
    - name: etcd
      livenessProbe: { failureThreshold: 24 }
