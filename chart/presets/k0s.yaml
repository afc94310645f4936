# k0s with etcd, on controllers that run pods (--enable-worker).
# Keep a copy of /var/lib/k0s/pki: a restore on a new machine needs it (docs/restore-distributions.md).
#
# Each member listens only on 127.0.0.1, and its certificate has no other address, so a run reaches only the local member:
# - one controller: everything works
# - several controllers: a run stores a verified backup, neither compacts nor defragments, and exits with 5
# - controllers without --enable-worker run no pods: run etcd-upkeep on the host, with the same files and limitations
# - --single and spec.storage.type: kine have no etcd
etcd:
  tls:
    hostPath: # under --data-dir, if you set it. The root group can read them
      cacert: /var/lib/k0s/pki/etcd/ca.crt
      cert: /var/lib/k0s/pki/apiserver-etcd-client.crt
      key: /var/lib/k0s/pki/apiserver-etcd-client.key
# The etcd user owns the data directory, so root needs a capability to check its disk. The directory is mounted read-only.
securityContext:
  capabilities:
    add:
      - DAC_OVERRIDE
tolerations:
  - key: node-role.kubernetes.io/control-plane
    operator: Exists
  - key: node-role.kubernetes.io/master # older versions of k0s
    operator: Exists
