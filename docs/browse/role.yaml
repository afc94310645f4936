# Lets users who are not admins read backups (docs/recover-one-object.md). They see every Secret in those backups.
#
# 1. Give them a namespace. Without the label, anyone who can create Jobs can mount the node's disk.
#
#      kubectl create namespace etcd-browse
#      kubectl label namespace etcd-browse pod-security.kubernetes.io/enforce=restricted
#
# 2. Install a second release there, with suspend: true, browse.enabled: true, hostNetwork: false and etcd.tls.enabled: false.
#    Copy clusterName, drill and the store from the first release. The store must be a bucket, with read-only credentials.
#    Otherwise these users could delete the backups.
# 3. Apply this Role, and bind them to it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: browse-backups
  namespace: etcd-browse
rules:
  - { apiGroups: [batch], resources: [cronjobs], verbs: [get, list] }
  - { apiGroups: [batch], resources: [jobs], verbs: [get, list, watch, create, delete] }
  - { apiGroups: [""], resources: [pods, pods/log, events], verbs: [get, list, watch] }
  - { apiGroups: [""], resources: [pods/exec, pods/portforward], verbs: [get, create] } # kubectl uses either verb
