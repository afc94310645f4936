#!/bin/sh
# etcd-upkeep node script
# Runs a command of the etcd-upkeep image on this node, without an API server: docs/node-script.md.
# "sh FILE --install" installs it as the command etcd-upkeep.
set -u

MARKER='# etcd-upkeep node script'
# Written by the chart's place.sh.
PLACED=/etc/etcd-upkeep-node
# One directory for each invocation, named by its PID. It contains credentials, so it is on a tmpfs.
STATE=/run/etcd-upkeep
PREFIX=etcd-upkeep-node-
# How long a command may continue after its terminal is gone.
GRACE_SECONDS=1800

say() { printf 'etcd-upkeep: %s\n' "$*" >&2; }
fail() { say "$@"; exit 2; }
has() { command -v "$1" >/dev/null 2>&1; }

install_script() {
  grep -qx "$MARKER" "$0" 2>/dev/null || fail "--install needs the script in a file: sh FILE --install"
  # /usr is read-only on Flatcar, which has /opt/bin instead.
  for bin in "${ETCD_UPKEEP_BIN_DIR:-/usr/local/sbin}" "${ETCD_UPKEEP_BIN_DIR:-/opt/bin}"; do
    target=$bin/etcd-upkeep
    if [ -e "$target" ] || [ -L "$target" ]; then
      grep -qx "$MARKER" "$target" 2>/dev/null ||
        fail "$target exists and is not the node script. Remove it, or set ETCD_UPKEEP_BIN_DIR to another directory."
    fi
    # A rename does not disturb an invocation that is in progress.
    (umask 022 && mkdir -p "$bin" && cp "$0" "$target.new" && chmod 755 "$target.new" && mv "$target.new" "$target") 2>/dev/null ||
      continue
    echo "installed $target"
    [ "$(command -v etcd-upkeep)" = "$target" ] || say "this file is not the first etcd-upkeep in PATH. Run: PATH=$bin:\$PATH"
    return
  done
  fail "cannot write to $bin. Run this as root, or set ETCD_UPKEEP_BIN_DIR to a writable directory."
}

find_runtime() {
  # RKE2 keeps ctr in its data-dir.
  rke2=$(cat /etc/rancher/rke2/config.yaml /etc/rancher/rke2/config.yaml.d/*.y*ml 2>/dev/null | tr -d "\"'" |
    sed -n 's|^ *data-dir: *\(/[^ ,]*\).*|\1|p' | tail -n 1)
  PATH=$PATH:/usr/local/bin:/opt/bin:${rke2:-/var/lib/rancher/rke2}/bin
  if [ -z "${CONTAINERD_ADDRESS-}" ] && [ ! -d /run/crio ]; then
    for socket in /run/containerd/containerd.sock /run/k3s/containerd/containerd.sock; do
      [ ! -S $socket ] || export CONTAINERD_ADDRESS=$socket
    done
  fi
  if [ -n "${CONTAINERD_ADDRESS-}" ] && { has ctr || has k3s; }; then
    export CONTAINERD_NAMESPACE="${CONTAINERD_NAMESPACE:-k8s.io}"
    runtime=ctr
    has ctr || runtime='k3s ctr'
    $runtime version >/dev/null || fail "containerd is not responding. Start it: systemctl start containerd"
  elif has podman; then
    runtime=podman
  else
    fail "no container runtime found: the script needs a running containerd with ctr, or podman. Start containerd, or install podman for CRI-O."
  fi
}

# Prints the first string value of the key $1 in the JSON file $2.
read_field() { tr ',' '\n' <"$2" | sed -n "s/.*\"$1\": *\"\([^\"]*\)\".*/\1/p" | head -n 1; }

# Copies the specs of the release's containers to $state, and prints their images, newest first.
# Only one namespace is trusted, because anyone who can create a pod can choose its name and image.
collect_runs() {
  if [ "$runtime" = podman ]; then
    # podman does not list CRI-O's containers, but shares their storage.
    for spec in "$(podman info --format '{{.Store.GraphRoot}}')"/*-containers/*/userdata/config.json; do
      grep -qs '"io.kubernetes.container.name": *"etcd-upkeep"' "$spec" || continue
      [ "$(read_field io.kubernetes.pod.namespace "$spec")" = "$namespace" ] || continue
      id=${spec%/userdata/*}
      cp "$spec" "$state/run-${id##*/}.json"
      echo "$(read_field io.kubernetes.cri-o.Created "$spec") $(read_field io.kubernetes.cri-o.ImageName "$spec")"
    done
  else
    filter="labels.\"io.kubernetes.container.name\"==etcd-upkeep,labels.\"io.kubernetes.pod.namespace\"==\"$namespace\""
    for id in $($runtime containers ls --quiet "$filter"); do
      spec=$state/run-$id.json
      $runtime containers info "$id" >"$spec" 2>/dev/null || continue
      echo "$(read_field CreatedAt "$spec") $(read_field Image "$spec")"
    done
  fi | sort -r | cut -d ' ' -f 2
}

sort_versions() { sort -t . -k 1,1nr -k 2,2nr -k 3,3nr; }

# Prints the version and the name of each local image of etcd-upkeep, highest first. Their label survives mirroring and retagging.
list_images() {
  title=org.opencontainers.image.title
  version=org.opencontainers.image.version
  if [ "$runtime" = podman ]; then
    podman images --filter "label=$title=etcd-upkeep" --format "{{index .Labels \"$version\"}} {{.ID}}"
  else
    # containerd's CRI plugin also names each image by the digest of its configuration.
    for name in $($runtime images ls --quiet); do
      case $name in
        */etcd-upkeep[:@]*) echo "${name##*:} $name" | sed 's/^[0-9a-f]\{64\} /0 /' ;;
        sha256:*)
          $runtime content get "$name" >"$state/image" 2>/dev/null
          [ "$(read_field $title "$state/image")" != etcd-upkeep ] || echo "$(read_field $version "$state/image") $name"
          ;;
      esac
    done
  fi | sort_versions
}

pull_image() {
  # The runtime would pull from whatever listens on this node's ports 443 and 80, without verifying TLS.
  case $1 in localhost/*) return 1 ;; esac
  say "pulling $1"
  if [ "$runtime" = podman ]; then podman pull --quiet "$1"; else $runtime images pull --hosts-dir /etc/containerd/certs.d "$1"; fi >/dev/null
}

remove_container() {
  if [ "$runtime" = podman ]; then
    podman rm --force --time 0 "$PREFIX$1"
  else
    $runtime tasks rm --force "$PREFIX$1"
    $runtime containers rm "$PREFIX$1"
  fi >/dev/null 2>&1
}

# Sends the signal $2 to the command of the invocation $1. Fails if that command has ended.
signal_command() {
  pid=$(cat "$STATE/$1/pid" 2>/dev/null) &&
    tr '\0' '\n' 2>/dev/null <"/proc/$pid/environ" | grep -qx "ETCD_UPKEEP_NODE=/host$STATE/$1" &&
    kill "-$2" "$pid" 2>/dev/null
}

# Removes what killed invocations left behind. A command that is still in progress keeps its container.
remove_orphans() {
  for owner in $(
    if [ "$runtime" = podman ]; then podman ps --all --format '{{.Names}}'; else $runtime containers ls --quiet; fi |
      sed -n "s/^$PREFIX\([0-9][0-9]*\)\$/\1/p"
    ls "$STATE" 2>/dev/null
  ); do
    if [ "$owner" != $$ ] && [ -d "$STATE/$owner" ]; then
      [ ! -d "/proc/$owner" ] || continue
      # SIGHUP ends a command only if it is waiting at a prompt.
      if signal_command "$owner" HUP && sleep 1 && signal_command "$owner" 0; then continue; fi
    fi
    remove_container "$owner"
    rm -rf "${STATE:?}/$owner"
  done
}

# Starts an idle container of the image $1. The command is a second process, because "ctr run" of containerd 1.6 has no --user.
start_container() {
  image=$1
  set -- --privileged --env "ETCD_UPKEEP_NODE=/host$state"
  # The node's directories keep their paths, except those that the image needs. src/node/environment.ts maps these.
  for source in / /*; do
    case $source in /app | /bin | /dev | /host | /lib | /lib64 | /proc | /run | /sbin | /sys | /usr | *[,:\"]*) continue ;; esac
    [ -d "$source" ] || continue
    target=$source
    [ "$source" != / ] || target=/host
    if [ "$runtime" = podman ]; then
      set -- "$@" --volume "$source:$target"
    else
      set -- "$@" --mount "type=bind,src=$source,dst=$target,options=rbind:rw"
    fi
  done
  idle="while [ -d /proc/$$ ]; do sleep 5; done; sleep $GRACE_SECONDS"
  if [ "$runtime" = podman ]; then
    podman run --detach --rm --pull never --network host --pid host --uts host --name $PREFIX$$ --entrypoint sh "$@" "$image" -c "$idle" &&
      podman exec $PREFIX$$ cat /app/package.json
  else
    $runtime run --detach --null-io --net-host --with-ns pid:/proc/1/ns/pid "$@" "$image" $PREFIX$$ sh -c "$idle" &&
      $runtime tasks exec --exec-id check $PREFIX$$ cat /app/package.json
  fi </dev/null >"$state/package.json" 2>"$state/error" && return
  echo "  $image: $(tail -n 1 "$state/error")" >>"$state/errors"
  remove_container $$
  return 1
}

start_first_image() {
  for candidate; do start_container "$candidate" && return; done
  return 1
}

# shellcheck disable=SC2046,SC2086 # Image names contain no whitespace.
find_and_start() {
  images=$(collect_runs)
  configured=${ETCD_UPKEEP_IMAGE:-$(cat $PLACED/image 2>/dev/null)}
  # If kubelet pulls NAME:TAG@DIGEST, containerd stores it as NAME@DIGEST, and ctr needs that exact name.
  untagged=$(echo "$configured" | sed 's|:[^:/]*@|@|')
  if [ -n "${ETCD_UPKEEP_IMAGE-}" ]; then
    start_first_image $(printf '%s\n' $configured $untagged | uniq) && return
  else
    start_first_image $(printf '%s\n' $images $configured $untagged | uniq) && return
    start_first_image $(list_images | cut -d ' ' -f 2) && return
  fi
  [ -n "$configured" ] && pull_image "$configured" && start_container "$configured" && return
  say "this node has no usable image of etcd-upkeep."
  cat "$state/errors" >&2 2>/dev/null
  fail "Copy the image from another node (docs/node-script.md), or set ETCD_UPKEEP_IMAGE to an image to pull."
}

# After an upgrade, the last run on this node can be of the old version. The newer image is not started unasked, because
# anyone who can create a pod can put an image on the node.
warn_of_newer_image() {
  used=$(read_field version "$state/package.json")
  newest=$(list_images | sed 's/^v//' | grep -E '^[0-9]+\.[0-9]+\.[0-9]+ ' | sort_versions | head -n 1)
  [ "$(printf '%s\n' "$used" "${newest%% *}" | sort_versions | head -n 1)" != "$used" ] || return 0
  say "warning: this is version $used, but the node also has ${newest%% *}. If your release runs that version, use it here too:" \
    "export ETCD_UPKEEP_IMAGE=${newest#* }"
}

# shellcheck disable=SC2317,SC2329 # Called by a trap.
clean_up() {
  trap '' HUP INT TERM PIPE
  [ -z "$terminal" ] || stty "$terminal" 2>/dev/null
  waited=0
  while signal_command $$ 0 && [ "$waited" -lt "$GRACE_SECONDS" ]; do
    sleep 1
    waited=$((waited + 1))
  done
  if signal_command $$ TERM; then sleep 10; fi
  remove_container $$
  rm -rf "$state"
}

run_command() {
  # shellcheck disable=SC2016 # The shell in the container expands it.
  set -- $PREFIX$$ sh -c 'echo $$ >"$ETCD_UPKEEP_NODE/pid" && exec etcd-upkeep "$@"' sh "$@"
  if [ -t 0 ] && [ -t 1 ]; then
    terminal=$(stty -g)
    set -- --tty "$@"
    [ "$runtime" != podman ] || set -- --interactive "$@"
  fi
  # shellcheck disable=SC2086 # $runtime can be two words.
  if [ "$runtime" = podman ]; then set -- podman exec --user 0 "$@"; else set -- $runtime tasks exec --user 0 --exec-id command "$@"; fi
  # In the background, because a shell runs no trap while it waits for a foreground process.
  if [ -n "$terminal" ]; then
    { "$@" <&3 & } 3<&0
  else
    # In its own session. Otherwise ctr forwards Ctrl+C too, and a second signal ends the command without its cleanup.
    setsid "$@" &
  fi
  client=$!
  trap 'signal_command $$ INT || exit 130' INT
  trap 'signal_command $$ TERM || exit 143' TERM
  while :; do
    wait $client
    code=$?
    kill -0 $client 2>/dev/null || break
  done
  # If only the client has ended, nobody can answer a prompt.
  signal_command $$ HUP
  exit "$code"
}

main() {
  if [ "${1-}" = --install ]; then
    install_script
    exit
  fi
  [ "$(id -u)" = 0 ] || fail "only root can start a container on the node. Use sudo."
  # Without arguments, the image starts a run, which a user who types only the command name would not expect.
  [ $# -gt 0 ] || set -- --help
  find_runtime
  namespace=${ETCD_UPKEEP_NAMESPACE:-$(cat $PLACED/namespace 2>/dev/null || echo kube-system)}
  state=$STATE/$$
  terminal=
  remove_orphans
  trap clean_up EXIT
  trap 'signal_command $$ HUP; exit 129' HUP
  trap 'exit 130' INT
  trap 'exit 143' TERM
  (umask 077 && mkdir -p "$state") || fail "cannot create $state."
  # Variables are passed in a file, because every user can read a command line.
  cat /proc/$$/environ >"$state/environ"
  pwd -P >"$state/cwd"
  find_and_start
  [ -n "${ETCD_UPKEEP_IMAGE-}" ] || warn_of_newer_image
  echo "$image" >"$state/image"
  run_command "$@"
}

main "$@"
