#!/usr/bin/env bash
# Starts a read-only API server on a backup, and copies objects from it into the cluster of your current kubectl context.
MANUAL=docs/recover-one-object.md

USAGE='Usage: bash recover.sh [OPTIONS] COMMAND

  start [BACKUP]               start an API server on a backup (default: latest)
  connect                      use the API server of compose.yaml instead
  show NAMESPACE OBJECT        print an object of the backup
  diff NAMESPACE OBJECT        compare it with the live object
  create NAMESPACE OBJECT      create it in the cluster
  replace NAMESPACE OBJECT     overwrite the live object with it
  service NAMESPACE NAME       create a Service with a new cluster IP
  crd NAME                     create a CRD and all its custom resources
  namespace NAMESPACE          apply the objects of a namespace
  diff-names NAMESPACE         compare the names of the most common objects
  owned NAMESPACE              list Secrets and ConfigMaps that have an owner
  stop                         remove the API server and ~/recover

OBJECT is as for kubectl get: "configmap one two", or "configmaps -l app=web".

Options can also follow start, connect and stop. Each has a variable.
  --node NODE         RECOVER_NODE       the node whose disk has the backup. By
                                         default, the kubectl plugin finds it
  --identity FILE     RECOVER_IDENTITY   the age key of an encrypted backup
  --cluster NAME      RECOVER_CLUSTER    the directory, if the store has several
  --release NAME      RECOVER_RELEASE    the Helm release (default: etcd-upkeep)
  -n, --namespace NS  RECOVER_NAMESPACE  its namespace (default: kube-system)
  --port PORT         RECOVER_PORT       a free local port (default: 16443)'

NODE=${RECOVER_NODE-}
KEY=${RECOVER_IDENTITY-}
CLUSTER=${RECOVER_CLUSTER-}
RELEASE=${RECOVER_RELEASE:-etcd-upkeep}
UPKEEP=${RECOVER_NAMESPACE:-kube-system}
PORT=${RECOVER_PORT:-16443}
# How many seconds Kubernetes may report a reason why the pod cannot start.
OBSTACLE_TIMEOUT=30
# The field manager of an object between its recovery and restore_managers.
MANAGER=etcd-upkeep-recover

set -euo pipefail
# The name is unique to the user, so that several people can browse at the same time.
JOB=read-backup-$(echo "$HOSTNAME:$HOME" | cksum | cut -d ' ' -f 1)

# kubectl for the backup, and for the release's namespace in the live cluster.
backup() { kubectl --kubeconfig ~/recover/kubeconfig "$@"; }
upkeep() { kubectl --namespace "$UPKEEP" "$@"; }

patch_json() { kubectl patch --local --filename - --output json --show-managed-fields --type merge --patch "$1"; }

# Removes the fields that the cluster sets, and two more: with an owner's old UID, the garbage collector would delete
# the object, and finalizers could block its deletion forever. A controller that needs a finalizer adds it again.
# With bind-completed, a new PVC becomes Lost instead of binding to its volume.
# This uses JSON, because kubectl's YAML output changes some control characters.
strip_fields() {
  patch_json '{"status": null, "metadata": {"annotations": {"pv.kubernetes.io/bind-completed": null},
    "uid": null, "resourceVersion": null, "generation": null, "creationTimestamp": null,
    "deletionTimestamp": null, "deletionGracePeriodSeconds": null, "ownerReferences": null, "finalizers": null}}'
}

export_objects() { backup get "$@" --output json --show-managed-fields | strip_fields; }

# Prints a line for each object: a reference to it, its annotations, and the ID and entry of each field manager.
tabulate() {
  local reference='"apiVersion":"{.apiVersion}","kind":"{.kind}","metadata":{"{"}"namespace":"{.metadata.namespace}","name":"{.metadata.name}"}'
  local managers='{range .metadata.managedFields[*]}{"\t"}{.manager}/{.operation}/{.apiVersion}/{.subresource}{"\t"}{@}{end}'
  kubectl patch --local --filename - --type merge --patch '{}' \
    --output jsonpath='{"{"}'"$reference"'}{"\t"}{.metadata.annotations}'"$managers"'{"\n"}'
}

# Reads lines with a reference and a value for a field of its metadata. Starting kubectl is slow, so objects share
# a patch if only the managers' timestamps differ. Usage: patch_metadata FIELD
patch_metadata() {
  local references value status=0
  while IFS=$'\t' read -r references value; do
    printf '{"metadata": {"%s": %s}}' "$1" "$value" >patch.json
    kubectl patch --filename - --field-manager "$MANAGER" --type merge --patch-file patch.json <<<"$references" >/dev/null || status=1
  done < <(awk -F '\t' -v field="$1" '
    { group = $2; if (field == "managedFields") gsub(/"time":"[^"]*"/, "", group) }
    { references[group] = references[group] $1; value[group] = $2 }
    END { for (group in value) print references[group] "\t" value[group] }')
  return $status
}

# Kubernetes gives each field to whoever writes it, so a later upgrade could neither change nor remove it. This gives
# the fields of written.json back to their managers in the backup. Fields that were added since keep theirs.
restore_managers() {
  kubectl get --filename written.json --ignore-not-found --output json --show-managed-fields >live.json || return
  grep -qF "\"$MANAGER\"" live.json || return 0
  tabulate <live.json | awk -v own="\t$MANAGER/" 'index($0, own)' >live.tsv || return
  tabulate <written.json >backup.tsv || return

  # Client-side apply has its own record in an annotation, which kubectl create and replace overwrite.
  awk -F '\t' 'FILENAME == "live.tsv" { live[$1] = $2 } $1 in live && $2 != live[$1] && $2 ~ /last-applied-configuration/' \
    live.tsv backup.tsv | patch_metadata annotations || return

  # A merge patch joins the two sets of fields that each manager has. The empty entry stands for "no manager".
  awk -F '\t' -v own="$MANAGER/" '
    function emit(id, entry) {
      if (!(($1, id) in number)) number[$1, id] = ++count
      printf "%s\"%d\": {\"object\": %s, \"entry\": %s}", (emitted[FILENAME]++ ? "," : ""), number[$1, id], $1, entry >(FILENAME ".json")
    }
    function emit_both(text) { print text >"live.tsv.json"; print text >"backup.tsv.json" }
    BEGIN { emit_both("{\"apiVersion\": \"v1\", \"kind\": \"Managers\", \"entries\": {") }
    FILENAME == "live.tsv" { written[$1]; emit("", "{}") }
    $1 in written { for (i = 3; i < NF; i += 2) if (index($i, own) != 1 && $(i + 1) != "") emit($i, $(i + 1)) }
    END { emit_both("}}") }' live.tsv backup.tsv || return
  kubectl patch --local --filename live.tsv.json --type merge --patch-file backup.tsv.json \
    --output jsonpath='{range .entries.*}{.object}{"\t"}{.entry}{"\n"}{end}' | LC_ALL=C sort | awk -F '\t' '
    NF == 2 { if (!($1 in list)) list[$1] = $2; else if ($2 != "{}") list[$1] = list[$1] "," $2 }
    END { for (object in list) print object "\t[" list[object] "]" }' | patch_metadata managedFields
}

# Writes the objects on stdin to the cluster. Usage: write_objects create|replace|apply [FLAG...]
write_objects() {
  local status=0 patch='{"metadata": {"managedFields": null}}'
  # A replaced object keeps nothing of the live one, not even its managers.
  [ "$1" != replace ] || patch='{}'
  cat >written.json
  [ -s written.json ] || return 1
  patch_json "$patch" <written.json | kubectl "$@" --field-manager "$MANAGER" --filename - || status=1
  if ! restore_managers; then
    echo "the field managers were not restored, so an upgrade can conflict with $MANAGER. Fix the error above, and run the command again"
    [ -z "${crd-}" ] || echo "Then, for the custom resources: bash recover.sh create default $crd --all-namespaces"
    status=1
  fi
  return $status
}

apply_objects() { write_objects apply --server-side --force-conflicts; }

# Returns 1 if the objects differ, and 2 if one side is unreadable.
compare() {
  backup get "$@" --output json | strip_fields >backup.json || return 2
  kubectl get "$@" --output json | strip_fields >live.json || return 2
  diff --ignore-matching-lines last-applied-configuration backup.json live.json && echo "no difference"
}

# The file "started" has the namespace of the Job, so that stop needs no options.
stop_server() {
  local UPKEEP=$UPKEEP
  [ ! -e started ] || read -r UPKEEP _ <started
  upkeep delete job "$JOB" --cascade=foreground --ignore-not-found
  [ ! -e port-forward.pid ] || pkill -F port-forward.pid kubectl || true
}

print_chart() { helm get all "$RELEASE" --namespace "$UPKEEP" --template "{{with .Release.Chart}}$1{{end}}"; }

# Prints the browse CronJob. Helm stores the chart with the release, so this needs neither a download nor an upgrade.
render_cronjob() {
  mkdir -p chart/templates
  print_chart '{{with .Metadata}}{apiVersion: v2, name: {{.Name}}, version: {{.Version}}, appVersion: "{{.AppVersion}}"}
    {{- end}}' >chart/Chart.yaml
  print_chart '{{range .Templates}}{{if or (eq (slice .Name 10 11) "_") (eq .Name "templates/browse-cronjob.yaml")}}
    {{- printf "%s\n" .Data}}{{end}}{{end}}' >chart/templates/browse.yaml
  helm get values "$RELEASE" --namespace "$UPKEEP" --output yaml >values.yaml
  helm template "$RELEASE" chart --namespace "$UPKEEP" --values values.yaml --set browse.enabled=true \
    --kube-version "$(kubectl version | sed -n 's/^Server Version: //p')"
}

# With KEY, makes fetch wait a minute for send_key, so that it ends if this script is gone. The key then exists only as an open
# file in memory, until fetch ends. The volume replaces that of drill.ageIdentity. The kubectl plugin has the same script.
await_key() {
  [ -n "$KEY" ] || { cat; return; }
  # shellcheck disable=SC2016 # The container's shell expands it.
  local script='trap \"exit 143\" TERM; key=/identity/key; for _ in $(seq 300); do [ -e $key.sent ] && break; sleep 0.2; done; '\
'[ -e $key.sent ] || { echo the age key did not arrive within a minute; exit 2; }; exec 3<$key; rm $key; '\
'export BACKUP_AGE_IDENTITY_FILE=/proc/self/fd/3; exec etcd-upkeep \"$@\"'
  kubectl patch --local --filename - --output json --patch '{"spec": {"template": {"spec": {
    "volumes": [{"name": "identity", "secret": null, "emptyDir": {"medium": "Memory", "sizeLimit": "8Mi"}}],
    "initContainers": [{"name": "fetch", "command": ["sh", "-c", "'"$script"'", "sh"],
      "volumeMounts": [{"name": "identity", "mountPath": "/identity", "readOnly": false}]}]}}}}'
}

is_fetching() {
  [ -n "$(upkeep get pods --selector "job-name=$JOB" --output jsonpath='{.items[*].status.initContainerStatuses[?(@.name=="fetch")].state.running}')" ]
}

# A Secret or a variable would stay in etcd's WAL, and in its backups. The input of kubectl exec is stored nowhere.
send_key() {
  upkeep exec --stdin "job/$JOB" --container fetch -- sh -c 'umask 077 && cat >/identity/key && : >/identity/key.sent' <"$KEY" && return
  echo "cannot send the age key to the pod with kubectl exec. Fix the error above, or use Docker: $MANUAL#without-a-cluster"
  stop_server
  exit 1
}

# Prints why the Job failed. It skips the two sidecars, which kubelet kills after another container has failed.
explain_failure() {
  local reason
  # shellcheck disable=SC2016 # $name is a variable of the template.
  reason=$(upkeep get pods --selector "job-name=$JOB" --output go-template='
    {{- define "containers"}}{{range .}}{{$name := .name}}
      {{- with .state.waiting}}{{with .message}}{{$name}}: {{.}}{{"\n"}}{{end}}{{end}}
      {{- with .state.terminated}}{{if and .exitCode .startedAt (not (eq $name "etcd" "kube-apiserver"))}}
        {{- $name}} failed ({{.reason}}): {{or .message "no message"}}{{"\n"}}
      {{- end}}{{end}}
    {{- end}}{{end}}
    {{- range .items}}{{with .status.message}}{{.}}{{"\n"}}{{end}}
      {{- template "containers" .status.initContainerStatuses}}{{template "containers" .status.containerStatuses}}
    {{- end}}')
  [ -n "$reason" ] || reason=$(upkeep get job "$JOB" --output jsonpath='{.status.conditions[-1:].message}')
  case $reason in
    *'[store-unreachable]'*) echo "$reason. Unlike a run on the host network, this pod needs the cluster's DNS: check that first." ;;
    *'[backup-key-missing]'*) printf '%s\n' "$reason" "Start again with your age key: --identity FILE" ;;
    *) echo "$reason" ;;
  esac
}

# Prints why Kubernetes does not create, schedule or start the pod, for example because of a LimitRange.
explain_obstacle() {
  local pod
  pod=$(upkeep get pods --selector "job-name=$JOB" --output jsonpath='{.items[*].metadata.uid}')
  if [ -z "$pod" ]; then
    echo "the Job has no pod. $(print_last_event "$(upkeep get job "$JOB" --output jsonpath='{.metadata.uid}')")"
    return
  fi
  upkeep get pods --selector "job-name=$JOB" --output jsonpath='{.items[*].status.conditions[?(@.type=="PodScheduled")].message}{..state.waiting.message}'
  print_last_event "$pod" | grep -E '^(FailedMount|FailedCreatePodSandBox|NetworkNotReady):' || true
}

# Usage: print_last_event UID
print_last_event() {
  upkeep get events --field-selector "involvedObject.uid=$1" --sort-by=.metadata.resourceVersion \
    --output jsonpath='{range .items[-1:]}{.reason}: {.message}{end}' 2>/dev/null
}

wait_for_server() {
  local obstacle last_progress=$SECONDS unsent=$KEY
  until upkeep logs "job/$JOB" --container browse 2>/dev/null | grep "is ready"; do
    if upkeep wait --for=condition=Failed --timeout=1s "job/$JOB" &>/dev/null; then
      explain_failure
      exit 1
    fi
    if [ -n "$unsent" ] && is_fetching; then
      send_key
      unsent=''
    fi
    obstacle=$(explain_obstacle)
    [ -n "$obstacle" ] || last_progress=$SECONDS
    if [ $((SECONDS - last_progress)) -ge "$OBSTACLE_TIMEOUT" ]; then
      echo "the pod does not start: $obstacle"
      echo "Fix the cause, or choose a node with --node NODE, and start again. The values drill.resources and drill.kubernetes.resources set the size of the pod."
      stop_server
      exit 1
    fi
  done
}

# Sets NODE to the node whose disk has the backup. It stays empty if there is only one. Usage: find_node BACKUP
find_node() {
  if ! command -v kubectl-etcd_upkeep >/dev/null; then
    echo "warning: the pod sees only the backups of the node that it lands on. Install the kubectl plugin, or add --node NODE"
    return
  fi
  kubectl etcd-upkeep list --namespace "$UPKEEP" --release "$RELEASE" ${CLUSTER:+--cluster "$CLUSTER"} --output json \
    >backups.json 2>list.log || cat list.log
  grep 'is not ready' list.log || true
  NODE=$(awk -F '"' -v wanted="$1" '
    $2 == "node" { node = $4; usable = 1 }
    $2 == "name" { name = $4 }
    $2 == "problem" { usable = 0 }
    /^    }/ && (name == wanted || (wanted == "latest" && usable)) { print node; exit }' backups.json)
  [ -z "$NODE" ] || echo "$1 is on the node $NODE"
}

# Usage: start_server BACKUP
start_server() {
  if [[ -n $KEY && $(upkeep auth can-i create pods --subresource=exec 2>/dev/null) == no* ]]; then
    refuse "missing permission in the namespace $UPKEEP. Ask an administrator to grant: create pods --subresource=exec"
  fi
  stop_server
  echo "$UPKEEP" >started
  # A release with browse.enabled already has the CronJob.
  if ! upkeep get cronjobs --output jsonpath='{.items[0]}' \
    --selector "app.kubernetes.io/component=browse,app.kubernetes.io/instance=$RELEASE" >browse.yaml 2>/dev/null; then
    render_cronjob >browse.yaml
  fi
  if [ -z "$NODE" ] && [ -n "$(kubectl create --dry-run=client --filename browse.yaml --output jsonpath='{..volumes[?(@.name=="backups")].hostPath}')" ]; then
    find_node "$1"
  fi
  kubectl create --dry-run=client --filename browse.yaml --output jsonpath='{"{"}"apiVersion": "batch/v1", "kind": "Job",
    "metadata": {.spec.jobTemplate.metadata}, "spec": {.spec.jobTemplate.spec}{"}"}' |
    kubectl set env --local --filename - --output json BACKUP="$1" ${CLUSTER:+CLUSTER_NAME="$CLUSTER"} |
    patch_json "{\"metadata\": {\"name\": \"$JOB\"}, \"spec\": {\"template\": {\"spec\": {\"nodeName\": \"$NODE\"}}}}" |
    await_key | upkeep create --filename -
  wait_for_server
  upkeep exec "job/$JOB" --container browse -- etcd-upkeep kubeconfig --port "$PORT" >~/recover/kubeconfig
  # Not through a function, so that $! is the PID of kubectl itself.
  kubectl --namespace "$UPKEEP" port-forward "job/$JOB" "$PORT:6443" >port-forward.log 2>&1 &
  echo $! >port-forward.pid
  until backup get --raw /readyz/ping >/dev/null 2>&1; do
    kill -0 $! || { cat port-forward.log; exit 1; }
    sleep 1
  done
  backup get namespaces
  if upkeep logs "job/$JOB" --container fetch | grep -F '[data-loss-suspected]'; then
    echo "This backup may lack what you are looking for. To use the held one: bash recover.sh start NAME$OPTIONS"
  fi
  echo "To recover a deleted namespace: bash recover.sh namespace NAMESPACE"
  echo "If it had PVCs, recover those first: $MANUAL#pvcs"
  echo "When you have finished: bash recover.sh stop"
}

# Usage: recover_crd NAME
recover_crd() {
  local crd=$1 # for the advice of write_objects
  export_objects customresourcedefinition "$1" | write_objects create
  kubectl wait --for=condition=Established --timeout=60s "customresourcedefinition/$1"
  until kubectl get "$1" --all-namespaces; do sleep 1; done
  export_objects "$1" --all-namespaces | write_objects create
  compare "$1" --all-namespaces
}

# Prints the PVCs that only the backup has. Usage: list_missing_claims NAMESPACE
list_missing_claims() {
  local query=(--namespace "$1" get persistentvolumeclaims --output name)
  backup "${query[@]}" | sort >backup.txt && kubectl "${query[@]}" | sort >live.txt && comm -23 backup.txt live.txt
}

# Usage: recover_namespace NAMESPACE
recover_namespace() {
  export_objects namespace "$1" | apply_objects
  # Workloads need these to start. The manual explains why the others are skipped.
  local first='configmaps secrets serviceaccounts'
  local skipped='pods|jobs.batch|events|events.events.k8s.io|leases.coordination.k8s.io|endpoints|persistentvolumeclaims'
  local failed='' resource selector claims
  claims=$(list_missing_claims "$1") || true
  for resource in $first $(backup api-resources --namespaced --verbs list,create --output name |
    grep -vxE "$skipped|${first// /|}"); do
    selector=''
    [ "$resource" != secrets ] || selector='type!=kubernetes.io/service-account-token'
    # One list, with one object per line. Requests for single objects would be throttled.
    backup --namespace "$1" get "$resource" --field-selector "$selector" --output \
      jsonpath='{range .items[*]}{.metadata.ownerReferences[*].uid}/{.metadata.name}{"\t"}{@}{"\n"}{end}' |
      awk -F '\t' '$1 ~ "^/" && $1 != "/kube-root-ca.crt" { print $2 }' >objects.json || failed+=" $resource"
    [ -s objects.json ] || continue
    echo "--- $resource"
    strip_fields <objects.json | apply_objects || failed+=" $resource"
  done
  [ -z "$claims" ] || printf '%s\n' "warning: these PVCs were not recovered, and a StatefulSet creates empty ones instead. See $MANUAL#pvcs" "$claims"
  [ -n "$failed" ] || return 0
  echo "some objects were not recovered:$failed"
  # An apply keeps what other managers have added. A changed port, for example, is then listed twice.
  echo "If an existing object is invalid, and the field is not immutable, overwrite the object: bash recover.sh replace $1 RESOURCE NAME"
  exit 1
}

# Usage: compare_names NAMESPACE
compare_names() {
  local query=(--namespace "$1" get 'deployments,services,configmaps,secrets,serviceaccounts' --output name)
  backup "${query[@]}" >backup.txt
  kubectl "${query[@]}" >live.txt
  if diff backup.txt live.txt; then echo "no difference"; else [ $? = 1 ]; fi
}

refuse() {
  echo "$1" >&2
  exit 2
}

# After the other commands, options belong to kubectl.
command='' arguments=() OPTIONS=''
while [ $# -gt 0 ]; do
  case $command in '' | start | connect | stop) ;; *) break ;; esac
  case $1 in --*=*) set -- "${1%%=*}" "${1#*=}" "${@:2}" ;; esac
  case $1 in
    -h | --help) echo "$USAGE" && exit ;;
    --node) NODE=${2-} ;;
    --identity) KEY=${2-} ;;
    --cluster) CLUSTER=${2-} ;;
    --release) RELEASE=${2-} ;;
    -n | --namespace) UPKEEP=${2-} ;;
    --port) PORT=${2-} ;;
    -*) refuse "unknown option $1. See: bash recover.sh --help" ;;
    *)
      if [ -z "$command" ]; then command=$1; else arguments+=("$1"); fi
      shift
      continue
      ;;
  esac
  [ -n "${2-}" ] || refuse "$1 requires a value"
  [ "$1" = --node ] || OPTIONS+=$(printf ' %q %q' "$1" "$2") # for the commands that it prints
  shift 2
done
set -- ${arguments[@]+"${arguments[@]}"} "$@"
[ "$command" != start ] || [ -z "$KEY" ] || [ -r "$KEY" ] || refuse "--identity is not a readable file. Pass the path of the age key file"
case $KEY in '' | /*) ;; *) KEY=$PWD/$KEY ;; esac

case $command:$# in
  start:[01] | connect:0 | stop:0 | service:2 | crd:1 | namespace:1 | diff-names:1 | owned:1) ;;
  show:* | diff:* | create:* | replace:*) [ $# -ge 2 ] || refuse "$USAGE" ;;
  *) refuse "$USAGE" ;;
esac

trap '[ $? = 0 ] && echo "--- done" || echo "--- FAILED"' EXIT
# Otherwise the trap above could see the status 0 after a signal.
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM
# The working files contain the API server's token, and can contain Secrets.
umask 077
mkdir -p ~/recover
cd ~/recover
# A kuberc can change the default of any flag. It applies to one request, because it can forbid a credential plugin.
case $command in connect | show | owned) ;; *) kubectl version >/dev/null ;; esac
export KUBERC=off

case $command in
  start) start_server "${1:-latest}" ;;
  connect)
    (cd "$OLDPWD" && docker compose exec -T browse etcd-upkeep kubeconfig --port "$PORT") >~/recover/kubeconfig
    backup get namespaces
    ;;
  show) backup get --namespace "$@" --output yaml ;;
  diff) compare --namespace "$@" || [ $? = 1 ] ;;
  create)
    export_objects --namespace "$@" | write_objects create
    compare --namespace "$@"
    ;;
  replace) export_objects --namespace "$@" | write_objects replace ;;
  service)
    export_objects --namespace "$1" service "$2" | patch_json '{"spec": {"clusterIP": null, "clusterIPs": null}}' | write_objects create
    ;;
  crd) recover_crd "$1" ;;
  namespace) recover_namespace "$1" ;;
  diff-names) compare_names "$1" ;;
  owned)
    backup --namespace "$1" get secrets,configmaps --output go-template='
      {{- range .items}}{{if .metadata.ownerReferences}}{{.kind}} {{.metadata.name}}{{"\n"}}{{end}}{{end}}'
    ;;
  stop)
    stop_server
    rm -r ~/recover
    ;;
esac
