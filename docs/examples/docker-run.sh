#!/bin/sh
# Runs etcd-upkeep in Docker on a kubeadm control-plane node, with backups in /var/backups/etcd-upkeep.
# Usage: sh docker-run.sh IMAGE [--dry-run | COMMAND]
#
# The chart uses that directory by default. If it is installed, put these arguments before IMAGE, so that a run deletes none
# of its backups, and encrypts as it does: -e BACKUP_KEEP_LAST=0 -e BACKUP_AGE_RECIPIENTS=age1...
#
# It mounts three files instead of their directory, which also contains the CA's private key. They belong to root.
pki=/etc/kubernetes/pki/etcd
# Docker would pull a missing localhost/ image from whatever listens on this node's ports 443 and 80.
pull=missing
for argument; do case $argument in localhost/*) pull=never ;; esac; done
exec docker run --rm --pull "$pull" --network host --read-only --cap-drop ALL --user 0 \
  -v "$pki/ca.crt:/pki/ca.crt:ro" \
  -v "$pki/healthcheck-client.crt:/pki/client.crt:ro" \
  -v "$pki/healthcheck-client.key:/pki/client.key:ro" \
  -v /var/backups/etcd-upkeep:/backups \
  -e ETCDCTL_CACERT=/pki/ca.crt -e ETCDCTL_CERT=/pki/client.crt -e ETCDCTL_KEY=/pki/client.key \
  "$@"
