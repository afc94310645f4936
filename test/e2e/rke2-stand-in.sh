#!/bin/sh
# Stands in for `rke2 server`, whose images the tests cannot pull. It has RKE2's layout and process tree: a real containerd
# and kubelet are its children, and etcd is a static pod that outlives all three. The other pods only pause.
set -eu
# shellcheck source=/dev/null
. /etc/rke2-stand-in.env
export PATH="$DATA/bin:$PATH"
db=$DATA/server/db/etcd tls=$DATA/server/tls/etcd pods=$DATA/agent/pod-manifests socket=/run/k3s/containerd/containerd.sock
peer=https://$ADDRESS:2380
members=$NAME=$peer state=new snapshot='' server=''
for flag; do
  case $flag in
    --cluster-reset-restore-path=*) snapshot=${flag#*=} ;;
    --server=*) server=${flag#*=} ;;
  esac
done

# Arguments: the name, the namespace, the label `component`, the image, and more fields of the container.
write_pod() {
  cat >"$pods/.new" <<END
apiVersion: v1
kind: Pod
metadata: {name: $1, namespace: $2, labels: {component: $3}}
spec:
  hostNetwork: true
  volumes: [{name: server, hostPath: {path: $DATA/server}}]
  containers: [{name: $1, image: "$4", imagePullPolicy: Never, ${5-}}]
END
  mv "$pods/.new" "$pods/$1.yaml"
}

if [ -n "$snapshot" ]; then
  [ ! -e /run/fail-reset ] || { echo 'level=fatal msg="injected fault"'; exit 1; }
  # The shell of a test is outside the control groups of its machine, and cannot start a container there.
  find /sys/fs/cgroup -maxdepth 2 -name cgroup.procs | while read -r group; do echo $$ >"$group" || true; done
  mv "$db" "$db-old-$(date +%s)"
  etcdutl snapshot restore "$snapshot" --data-dir "$db" --name "$NAME" --initial-cluster "$members" \
    --initial-advertise-peer-urls "$peer"
elif [ -n "$server" ] && [ ! -d "$db/member/wal" ]; then
  added=$(etcdctl --endpoints "${server%:*}:2379" member add "$NAME" --learner --peer-urls "$peer")
  members=$(echo "$added" | sed -n 's/^ETCD_INITIAL_CLUSTER="\(.*\)"/\1/p') state=existing
fi

mkdir -p "$db" "$pods"
security="{trusted-ca-file: $tls/server-ca.crt, cert-file: $tls/client.crt, key-file: $tls/client.key}"
cat >"$db/config" <<END
name: $NAME
data-dir: $db
listen-client-urls: https://127.0.0.1:2379,https://$ADDRESS:2379
advertise-client-urls: https://$ADDRESS:2379
listen-peer-urls: $peer
initial-advertise-peer-urls: $peer
initial-cluster: $members
initial-cluster-state: $state
client-transport-security: $security
peer-transport-security: $security
END
write_pod etcd kube-system etcd "$ETCD" \
  "command: [etcd, --config-file=$db/config], volumeMounts: [{name: server, mountPath: $DATA/server}]"
write_pod kube-proxy kube-system kube-proxy "$PAUSE"
write_pod database default etcd "$PAUSE"
[ -n "$snapshot" ] || write_pod kube-apiserver kube-system kube-apiserver "$PAUSE"

start_child() { setpriv --pdeathsig KILL nsenter --target 1 --cgroup env -u NOTIFY_SOCKET "$@" >>"/run/$1.log" 2>&1 & }
start_child containerd -c "$DATA/agent/etc/containerd/config.toml" -a $socket --state ${socket%/*} --root "$DATA/agent/containerd"
until ctr -a $socket version >/dev/null 2>&1; do sleep 0.2; done
[ -e /run/imported ] || for archive in $ARCHIVES; do ctr -a $socket -n k8s.io images import "$archive" >/run/imported; done
start_child kubelet --config=/etc/kubelet.yaml --node-ip="$ADDRESS" --root-dir=/var/kubelet --pod-manifest-path="$pods"
until etcdctl endpoint health >/dev/null 2>&1; do sleep 0.5; done

[ -z "$snapshot" ] || { echo 'Managed etcd cluster membership has been reset'; exit; }
until crictl ps | grep -q kube-apiserver; do sleep 0.5; done
systemd-notify --ready
wait
