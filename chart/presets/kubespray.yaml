# Kubespray with etcd on the control-plane hosts (etcd_deployment_type: host, the default). With the type kubeadm, use no preset.
etcd:
  # If etcd runs on dedicated hosts, list them instead: https://ADDRESS:2379
  endpoints:
    - https://127.0.0.1:2379
  tls:
    hostPath: # replace node1 with the inventory name of any control-plane node: each has the files of all nodes
      cacert: /etc/ssl/etcd/ssl/ca.pem
      cert: /etc/ssl/etcd/ssl/node-node1.pem
      key: /etc/ssl/etcd/ssl/node-node1-key.pem
# Up to Kubespray 2.29 these files are owned by the etcd user, with mode 0700, so root needs a capability to read them. They are
# mounted read-only. DAC_READ_SEARCH is no safer: it also allows open_by_handle_at on the node's file system.
securityContext:
  capabilities:
    add:
      - DAC_OVERRIDE
backup:
  # With etcd_backup_retention_count, Kubespray deletes the directories /var/backups/etcd-*, including the chart's default.
  hostPath: /var/backups/upkeep
# Lets runs and commands find backups in /var/backups/etcd-upkeep. If no node has any, remove these two lists.
extraVolumes:
  - name: node-backups
    hostPath: { path: /var/backups, type: DirectoryOrCreate }
extraVolumeMounts:
  - { name: node-backups, mountPath: /var/backups, readOnly: true }
drill:
  kubernetes:
    serviceClusterIPRange: 10.233.0.0/18 # kube_service_addresses
