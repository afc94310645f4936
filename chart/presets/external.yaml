# An etcd outside the cluster. The Secret contains ca.crt, tls.crt and tls.key:
#   kubectl create secret generic etcd-client --from-file=ca.crt --from-file=tls.crt --from-file=tls.key
# The namespace can enforce the Pod Security level "restricted".
clusterName: my-etcd
etcd:
  endpoints:
    - https://10.0.0.1:2379
    - https://10.0.0.2:2379
    - https://10.0.0.3:2379
  members: 3
  tls:
    existingSecret: etcd-client
backup:
  persistence:
    enabled: true
hostNetwork: false
priorityClassName: "" # some providers allow the system classes only in kube-system
