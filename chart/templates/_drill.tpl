{{/* The parts that the pods of drill and browse share. Both restore a backup into a temporary etcd. */}}

{{/* The pod's fields, except its deadline, containers and volumes. Arguments: root, volumes, podName. */}}
{{- define "etcd-upkeep.scratchPodSpec" -}}
{{- include "etcd-upkeep.checkVolumes" . }}
{{- with .root -}}
restartPolicy: Never
terminationGracePeriodSeconds: 10
{{- /* Never the node's network: there, the containers would reach the node's etcd instead of the temporary one. */}}
hostNetwork: false
{{- /* No priority class: kubelet does not evict a critical pod, even if it exceeds its sizeLimit. */}}
{{ include "etcd-upkeep.commonPodSpec" . }}
{{- /*
If the backups are in a node's directory, the pod runs on the same nodes as the runs. Otherwise it tolerates what they
tolerate, because a cluster may have no workers. It prefers workers, where it cannot slow or fill etcd's disk, unless a PVC or the values choose its node.
*/}}
{{- $followsRuns := and .Values.hostNetwork (include "etcd-upkeep.hasHostPath" $.volumes) }}
{{- $isBound := or $followsRuns .Derived.hasNodeSelection }}
{{- range $.volumes }}{{ $isBound = or $isBound .persistentVolumeClaim }}{{ end }}
{{ include "etcd-upkeep.placement" (dict "root" . "needsControlPlane" $followsRuns "prefersWorkers" (and .Values.hostNetwork (not $isBound))) }}
{{- end }}
{{- end }}

{{/* The pod's own volumes, with the mounts of fetch. Arguments: root, hasApiserver. */}}
{{- define "etcd-upkeep.scratchVolumes" -}}
{{- $drill := .root.Values.drill -}}
- name: drill
  mount: { mountPath: /drill }
  emptyDir:
    sizeLimit: {{ $drill.sizeLimit | quote }}
{{- with $drill.ageIdentity.existingSecret }}
{{- include "etcd-upkeep.fileVolumes" (list (dict "directory" "identity" "name" "identity.txt" "secret" . "key" $drill.ageIdentity.secretKey)) }}
{{- end }}
{{- if .hasApiserver }}
{{- /* In memory, so that keys and tokens are never on a disk. */}}
- name: apiserver
  emptyDir:
    medium: Memory
    sizeLimit: 16Mi
{{- $encryption := $drill.kubernetes.encryptionConfig }}
{{- with $encryption.existingSecret }}
{{- include "etcd-upkeep.fileVolumes" (list (dict "directory" "encryption-config" "name" "encryption-provider-config.yaml" "secret" . "key" $encryption.secretKey "isUnmounted" true)) }}
{{- end }}
{{- end }}
{{- include "etcd-upkeep.storeVolumes" (dict "root" .root "kind" .root.Derived.storeVolume "hostPath" .root.Values.backup.hostPath "readOnly" true) }}
{{- end }}

{{/* The container that reads the backup. Arguments: root, volumes, and optionally env. */}}
{{- define "etcd-upkeep.fetchContainer" -}}
{{- with .root -}}
- name: fetch
  {{- include "etcd-upkeep.containerFields" (dict "root" . "resources" .Values.drill.resources) | nindent 2 }}
  # A manually created Job can select another BACKUP with kubectl set env.
  args: [fetch, $(BACKUP), /drill/snapshot.db, --receipt, /drill/receipt.json]
  env:
    {{- $variables := dict
      "BACKUP" "latest"
      "BACKUP_STORE" .Values.backup.store
      "BACKUP_CHECK_STRUCTURE" .Values.backup.checkStructure
      "BACKUP_AGE_IDENTITY_FILE" (and .Values.drill.ageIdentity.existingSecret "/identity/identity.txt")
      "CLUSTER_NAME" .Values.clusterName
      "CLUSTER_ID" .Values.drill.clusterId
    }}
    {{- $env := include "etcd-upkeep.env" (dict "root" . "maps" (list (mergeOverwrite $variables .Derived.store.settings) .Derived.store.secrets)) }}
    {{- /* It needs no secret of etcd, the webhook or the second store. The URL of a Pushgateway can contain a password. */}}
    {{- $unneeded := "^(ETCDCTL_USER$|ETCDCTL_PASSWORD$|NOTIFY_|BACKUP_COPY_|METRICS_PUSHGATEWAY_URL$)" }}
    {{- print $env ($.env | default "") (include "etcd-upkeep.extraEnv" (dict "root" . "except" $unneeded)) | trim | nindent 4 }}
  {{- include "etcd-upkeep.volumeMounts" $.volumes | nindent 2 }}
{{- end }}
{{- end }}

{{/* The containers that restore the backup, and run etcd on it. */}}
{{- define "etcd-upkeep.etcdContainers" -}}
- name: restore
  {{- include "etcd-upkeep.scratchEtcdFields" . | nindent 2 }}
  # A separate token gives it a different ID from the real cluster, so that the two cannot be confused.
  command:
    - etcdutl
    - snapshot
    - restore
    - /drill/snapshot.db
    - --data-dir=/drill/etcd
    - --name=drill
    - --initial-cluster=drill=http://127.0.0.1:2380
    - --initial-advertise-peer-urls=http://127.0.0.1:2380
    - --initial-cluster-token=etcd-upkeep-drill
- name: etcd
  {{- include "etcd-upkeep.scratchEtcdFields" . | nindent 2 }}
  restartPolicy: Always # a sidecar: it ends with the pod
  command:
    - etcd
    - --data-dir=/drill/etcd
    - --name=drill
    - --listen-client-urls=http://127.0.0.1:2379
    - --advertise-client-urls=http://127.0.0.1:2379
    - --listen-peer-urls=http://127.0.0.1:2380
    - --initial-advertise-peer-urls=http://127.0.0.1:2380
    - --initial-cluster=drill=http://127.0.0.1:2380
    - --initial-cluster-token=etcd-upkeep-drill
    - --quota-backend-bytes=17179869184 # the restored data must not trigger NOSPACE
    - --log-level=warn
  # The only etcdctl command that works without a password (this lease does not exist). So with a wrong password, the next
  # container reports the error, instead of a probe that never succeeds.
  startupProbe:
    exec:
      command: [etcdctl, --endpoints=http://127.0.0.1:2379, lease, keep-alive, "1"]
    periodSeconds: 2
    timeoutSeconds: 10
    failureThreshold: 300
{{- end }}

{{/* The common fields of the containers with the image of etcd. */}}
{{- define "etcd-upkeep.scratchEtcdFields" -}}
{{ include "etcd-upkeep.containerFields" (dict "root" . "image" .Values.drill.image "resources" .Values.drill.resources) }}
volumeMounts:
  - { name: drill, mountPath: /drill }
{{- end }}

{{/* The temporary etcd has the same users, so containers that connect to it get these variables, but nothing else from extraEnv. */}}
{{- define "etcd-upkeep.scratchCredentials" }}
{{- include "etcd-upkeep.env" (dict "root" . "maps" .Derived.variables.auth) }}
{{- include "etcd-upkeep.extraEnv" (dict "root" . "only" "^ETCDCTL_(USER|PASSWORD)$") }}
{{- end }}

{{/*
A kube-apiserver on the temporary etcd, only for its own pod. It listens on loopback, and its keys, token and policy are created
for this pod. With the token, clients can only read. Restored objects cannot make it send requests: admission webhooks are disabled,
and aggregated APIs and conversion webhooks would go through a socket that does not exist.
*/}}
{{- define "etcd-upkeep.apiserverContainers" -}}
{{- $credentials := include "etcd-upkeep.scratchCredentials" . | trim }}
{{- $kubernetes := .Values.drill.kubernetes }}
{{- $encryption := $kubernetes.encryptionConfig }}
{{- /* The cluster's version without the suffix of a distribution (+k3s1, -gke.123), which images do not have. */}}
{{- $version := regexFind "^v[0-9]+[.][0-9]+[.][0-9]+" .Capabilities.KubeVersion.Version }}
{{- if and (not $kubernetes.image) (semverCompare "<1.29.0" (default "0.0.0" $version)) }}
{{- fail (printf "\n\nThe kube-apiserver of drill and browse needs the version of the cluster, but Helm cannot determine it (it reports %s). Set drill.kubernetes.image, for example to registry.k8s.io/kube-apiserver:v1.34.2, or render with --kube-version." .Capabilities.KubeVersion.Version) }}
{{- end }}
{{- $image := $kubernetes.image | default (printf "registry.k8s.io/kube-apiserver:%s" $version) -}}
# A backup contains its alarms. With NOSPACE, kube-apiserver would never be ready, because it has to write when it starts.
- name: alarms
  {{- include "etcd-upkeep.scratchEtcdFields" . | nindent 2 }}
  command: [etcdctl, --endpoints=http://127.0.0.1:2379, alarm, disarm]
  {{- with $credentials }}
  env:
    {{- . | nindent 4 }}
  {{- end }}
{{- with $credentials }}
# kube-apiserver can only authenticate to etcd with a certificate, and the temporary etcd does not request one.
- name: auth
  {{- include "etcd-upkeep.scratchEtcdFields" $ | nindent 2 }}
  command: [etcdctl, --endpoints=http://127.0.0.1:2379, auth, disable]
  env:
    {{- . | nindent 4 }}
{{- end }}
- name: apiserver-files
  {{- include "etcd-upkeep.containerFields" (dict "root" . "resources" .Values.drill.resources) | nindent 2 }}
  args:
    - apiserver
    - /apiserver
    {{- if $encryption.existingSecret }}
    - --encryption-provider-config
    - /encryption/encryption-provider-config.yaml
    {{- end }}
  volumeMounts:
    - { name: apiserver, mountPath: /apiserver }
    {{- if $encryption.existingSecret }}
    - { name: encryption-config, mountPath: /encryption, readOnly: true }
    {{- end }}
- name: kube-apiserver
  {{- /*
  kube-apiserver has the file capability NET_BIND_SERVICE, so it only starts if the container may have it. The process does not
  get it, because allowPrivilegeEscalation is false.
  */}}
  {{- $added := append (dig "capabilities" "add" list .Values.securityContext) "NET_BIND_SERVICE" | uniq }}
  {{- $context := mergeOverwrite (deepCopy .Values.securityContext) (dict "capabilities" (dict "add" $added)) }}
  {{- include "etcd-upkeep.containerFields" (dict "root" . "image" $image "resources" $kubernetes.resources "securityContext" $context) | nindent 2 }}
  restartPolicy: Always # a sidecar without a probe: the last container waits for it, and reports its errors
  command:
    # kube-apiserver cannot log to a file, so its image contains go-runner for that.
    - /go-runner
    - --log-file=/drill/kube-apiserver.log
    - --also-stdout=true
    - --redirect-stderr=true
    - /usr/local/bin/kube-apiserver
    - --etcd-servers=http://127.0.0.1:2379
    {{- if ne .Values.objectPrefix "/registry/" }}
    - {{ printf "--etcd-prefix=%s" (trimSuffix "/" .Values.objectPrefix) | quote }}
    {{- end }}
    - --bind-address=127.0.0.1
    - --advertise-address=127.0.0.1
    - --secure-port=6443
    - --cert-dir=/apiserver
    - --service-account-issuer=https://kubernetes.default.svc
    - --service-account-key-file=/apiserver/service-account.pub
    - --service-account-signing-key-file=/apiserver/service-account.key
    - --token-auth-file=/apiserver/tokens.csv
    - --authorization-mode=ABAC
    - --authorization-policy-file=/apiserver/policy.jsonl
    - --anonymous-auth=false
    - --endpoint-reconciler-type=none
    - --service-cluster-ip-range={{ $kubernetes.serviceClusterIPRange }}
    - --etcd-compaction-interval=0 # the drill compares at the backup's revision
    - --disable-admission-plugins=MutatingAdmissionWebhook,ValidatingAdmissionWebhook
    - --egress-selector-config-file=/apiserver/egress-selector.json
    - --enable-priority-and-fairness=false
    - --feature-gates=APIServerIdentity=false,UnknownVersionInteroperabilityProxy=false
    {{- if $encryption.existingSecret }}
    - --encryption-provider-config=/apiserver/encryption.json
    {{- end }}
    {{- range $kubernetes.extraArgs }}
    - {{ . | quote }}
    {{- end }}
  volumeMounts:
    - { name: drill, mountPath: /drill }
    - { name: apiserver, mountPath: /apiserver }
{{- end }}
