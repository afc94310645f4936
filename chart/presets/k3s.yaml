# k3s with embedded etcd (--cluster-init). A single server uses SQLite by default, and has no etcd.
etcd:
  tls:
    hostPath: # under --data-dir, if you set it
      cacert: /var/lib/rancher/k3s/server/tls/etcd/server-ca.crt
      cert: /var/lib/rancher/k3s/server/tls/etcd/client.crt
      key: /var/lib/rancher/k3s/server/tls/etcd/client.key
  # k3s serves no metrics on the client URL, so etcd before 3.6.6 does not report its quota. k3s leaves it at etcd's
  # default. Change this if you set --etcd-arg=quota-backend-bytes.
  quotaBytes: 2Gi
  preferReportedQuota: true
# k3s takes its own snapshots at 00:00 and 12:00 in the node's time zone. Without metrics, a run cannot detect them, so avoid
# those hours.
schedule: "" # 01:00 to 04:59 UTC. Set a schedule if that is around noon or midnight on the nodes
# The whole k3s server exits if its controllers cannot renew their leader election for 10 seconds.
defrag:
  maxPause: 7s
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
# On Harvester, Elemental and Kairos, a reboot erases the default backup.hostPath. Set it to /opt/etcd-upkeep, or use a bucket.
# With SELinux enforcing, a confined pod can neither read the certificates nor write to backup.hostPath. Then set:
# podSecurityContext:
#   seLinuxOptions:
#     type: spc_t
backup:
  evictionThreshold: 0.05 # k3s evicts pods only below 5 % of free space
  # A restore on a new machine needs the server's token. Keep a copy, or set ageRecipients and this:
  # files: [/var/lib/rancher/k3s/server/token]
