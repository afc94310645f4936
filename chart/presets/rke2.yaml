# RKE2. Untested: it follows the documentation (docs.rke2.io) and source. Start with dryRun: true.
etcd:
  tls:
    hostPath: # under --data-dir, if you set it
      cacert: /var/lib/rancher/rke2/server/tls/etcd/server-ca.crt
      cert: /var/lib/rancher/rke2/server/tls/etcd/client.crt
      key: /var/lib/rancher/rke2/server/tls/etcd/client.key
  # RKE2 serves no metrics on the client URL, so etcd before 3.6.6 does not report its quota. RKE2 leaves it at etcd's
  # default. Change this if you set quota-backend-bytes in etcd-arg.
  quotaBytes: 2Gi
  preferReportedQuota: true
# RKE2 takes its own snapshots at 00:00 and 12:00 in the node's time zone. Without metrics, a run cannot detect them, so avoid
# those hours.
schedule: "" # 01:00 to 04:59 UTC. Set a schedule if that is around noon or midnight on the nodes
drill:
  kubernetes:
    serviceClusterIPRange: 10.43.0.0/16 # --service-cidr
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
        - matchExpressions:
            - key: node-role.kubernetes.io/etcd
              operator: Exists
tolerations:
  - key: CriticalAddonsOnly
    operator: Exists
  - key: node-role.kubernetes.io/control-plane
    operator: Exists
  - key: node-role.kubernetes.io/etcd
    operator: Exists
# With the profile cis or etcd, the etcd user owns the data directory and server-ca.crt. A run can then
# exit with 2. Set securityContext.capabilities.add: [DAC_OVERRIDE].
# etcd is a static pod with kubeadm's liveness probe. If a defragmentation takes a minute or more, set
#   control-plane-probe-configuration: etcd-liveness-failure-threshold=60
# On Harvester, Elemental and Kairos, a reboot erases the default backup.hostPath. Set it to /opt/etcd-upkeep, or use a bucket.
# With SELinux enforcing, a confined pod can neither read the certificates nor write to backup.hostPath. Then set:
# podSecurityContext:
#   seLinuxOptions:
#     type: spc_t
backup:
  evictionThreshold: 0.05 # RKE2 evicts pods only below 5 % of free space
  # A restore on a new machine needs the server's token. Keep a copy, or set ageRecipients and this:
  # files: [/var/lib/rancher/rke2/server/token]
