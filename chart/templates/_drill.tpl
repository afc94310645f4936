{{/* The pod of drill and browse, which restores a backup into a temporary etcd. */}}

{{/*
The component "drill" compares the data and ends. "browse" keeps running, so that people can read the backup.
Arguments: root, component.
*/}}
{{- define "etcd-upkeep.scratchPod" -}}
{{- with .root }}
{{- $isDrill := eq $.component "drill" }}
{{- $hasApiserver := or (not $isDrill) .Values.drill.kubernetes.enabled }}
{{- $hasWatchdog := and $isDrill .Derived.notifyUrl }}
{{- /* The temporary etcd has the same users, so containers that connect to it get these variables, but nothing else from extraEnv. */}}
{{- $credentials := print (include "etcd-upkeep.etcdAuthEnv" .) (include "etcd-upkeep.extraEnv" (dict "root" . "only" "^ETCDCTL_(USER|PASSWORD)$")) }}
{{- $notifyEnv := print (include "etcd-upkeep.notifyEnv" .) (include "etcd-upkeep.extraEnv" (dict "root" . "only" "^NOTIFY_")) }}
{{- $proxyEnv := include "etcd-upkeep.extraEnv" (dict "root" . "only" "(?i)^(HTTPS?|NO)_PROXY$") }}
{{- $entries := include "etcd-upkeep.scratchVolumes" (dict "root" . "hasApiserver" $hasApiserver) }}
{{- $pod := include "etcd-upkeep.splitVolumes" (dict "entries" $entries "podName" (ternary "the drill" "browse" $isDrill)) | fromJson -}}
restartPolicy: Never
terminationGracePeriodSeconds: 10
activeDeadlineSeconds: {{ ternary (int64 .Values.drill.activeDeadlineSeconds) .Derived.deadlines.browse $isDrill }}
{{- /* Never the node's network: there, the containers would reach the node's etcd instead of the temporary one. */}}
hostNetwork: false
{{- /* No priority class: kubelet does not evict a critical pod, even if it exceeds its sizeLimit. */}}
{{ include "etcd-upkeep.commonPodSpec" . }}
{{- /*
If the backups are in a node's directory, the pod runs on the same nodes as the runs. Otherwise it tolerates what they
tolerate, because a cluster may have no workers. It prefers workers, where it cannot slow or fill etcd's disk, unless a PVC or the values choose its node.
*/}}
{{- $followsRuns := and .Values.hostNetwork (include "etcd-upkeep.hasHostPath" $pod.volumes) }}
{{- $isBound := or $followsRuns .Derived.hasNodeSelection }}
{{- range $pod.volumes }}{{ $isBound = or $isBound .persistentVolumeClaim }}{{ end }}
{{ include "etcd-upkeep.placement" (dict "root" . "needsControlPlane" $followsRuns "prefersWorkers" (and .Values.hostNetwork (not $isBound))) }}
initContainers:
  - name: fetch
    {{- include "etcd-upkeep.scratchUpkeepFields" . | nindent 4 }}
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
      {{- $env := include "etcd-upkeep.env" (dict "root" . "variables" (merge $variables .Derived.store.settings)) }}
      {{- $env = print $env (include "etcd-upkeep.env" (dict "root" . "variables" .Derived.store.secrets)) }}
      {{- /* If fetch fails, the last container never starts, and cannot notify. */}}
      {{- if $isDrill }}{{ $env = print $env $notifyEnv }}{{ end }}
      {{- /* It needs no secret of etcd, the webhook or the second store. The URL of a Pushgateway can contain a password. */}}
      {{- $unneeded := "^(ETCDCTL_USER$|ETCDCTL_PASSWORD$|NOTIFY_|BACKUP_COPY_|METRICS_PUSHGATEWAY_URL$)" }}
      {{- print $env (include "etcd-upkeep.extraEnv" (dict "root" . "except" $unneeded)) | trim | nindent 6 }}
    volumeMounts:
      {{- toYaml $pod.mounts | nindent 6 }}
  {{- if $hasWatchdog }}
  # If one of the next containers fails or never starts, the last one cannot notify. This sidecar does that when the pod ends.
  - name: watchdog
    {{- include "etcd-upkeep.scratchUpkeepFields" . | nindent 4 }}
    restartPolicy: Always
    args: [drill, --receipt, /drill/receipt.json, --watch, /drill-result/done]
    env:
      {{- print $notifyEnv $proxyEnv | trim | nindent 6 }}
    volumeMounts:
      - { name: drill, mountPath: /drill, readOnly: true }
      - { name: drill-result, mountPath: /drill-result, readOnly: true }
  {{- end }}
  - name: restore
    {{- include "etcd-upkeep.scratchEtcdFields" . | nindent 4 }}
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
    {{- include "etcd-upkeep.scratchEtcdFields" . | nindent 4 }}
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
  {{- if $hasApiserver }}
  {{- include "etcd-upkeep.apiserverContainers" (dict "root" . "credentials" (trim $credentials)) | nindent 2 }}
  {{- end }}
containers:
  - name: {{ $.component }}
    {{- include "etcd-upkeep.scratchUpkeepFields" . | nindent 4 }}
    args:
      - {{ $.component }}
      - --receipt
      - /drill/receipt.json
      {{- if $hasWatchdog }}
      - --done
      - /drill-result/done
      {{- end }}
      {{- if not $isDrill }}
      - --ttl
      - {{ .Values.browse.ttl | quote }}
      {{- else if $hasApiserver }}
      - --kubeconfig
      - /apiserver/kubeconfig
      {{- end }}
      {{- if $hasApiserver }}
      - --apiserver-log
      - /drill/kube-apiserver.log
      - --apiserver-timeout
      - {{ .Values.drill.kubernetes.startupTimeout | quote }}
      {{- end }}
    env:
      {{- if $isDrill }}
      - name: ETCDCTL_ENDPOINTS
        value: http://127.0.0.1:2379
      {{- if and $hasApiserver (ne .Values.objectPrefix "/registry/") }}
      - name: OBJECT_PREFIX
        value: {{ .Values.objectPrefix | quote }}
      {{- end }}
      {{- /* With a kube-apiserver, the container auth has disabled the passwords. */}}
      {{- $env = print (ternary "" $credentials $hasApiserver) $notifyEnv }}
      {{- if or .Derived.pushgatewayUrl .Derived.notifyUrl }}
      {{- $pushgateway := include "etcd-upkeep.env" (dict "root" . "variables" (dict "METRICS_PUSHGATEWAY_URL" .Values.metrics.pushgatewayUrl)) }}
      {{- $env = print $env $pushgateway (include "etcd-upkeep.extraEnv" (dict "root" . "only" "^METRICS_PUSHGATEWAY_URL$")) $proxyEnv }}
      {{- end }}
      {{- with trim $env }}{{ nindent 6 . }}{{ end }}
      {{- else }}
      - name: KUBECONFIG
        value: /apiserver/kubeconfig
      - name: POD_NAME
        valueFrom:
          fieldRef:
            fieldPath: metadata.name
      - name: POD_NAMESPACE
        valueFrom:
          fieldRef:
            fieldPath: metadata.namespace
      {{- end }}
    volumeMounts:
      - { name: drill, mountPath: /drill, readOnly: true }
      {{- if $hasWatchdog }}
      - { name: drill-result, mountPath: /drill-result }
      {{- end }}
      {{- if $hasApiserver }}
      - { name: apiserver, mountPath: /apiserver, readOnly: true }
      {{- end }}
volumes:
  {{- toYaml $pod.volumes | nindent 2 }}
  {{- if $hasWatchdog }}
  - { name: drill-result, emptyDir: { sizeLimit: 1Mi } }
  {{- end }}
{{- end }}
{{- end }}

{{/* The entries for splitVolumes, with the mounts of fetch. Arguments: root, hasApiserver. */}}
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
{{- include "etcd-upkeep.storeVolumes" (dict "root" .root "readOnly" true) }}
{{- end }}

{{/* The common fields of the containers with the image of etcd-upkeep. */}}
{{- define "etcd-upkeep.scratchUpkeepFields" -}}
{{ include "etcd-upkeep.imageFields" (dict "root" .) }}
{{ include "etcd-upkeep.scratchFields" . }}
{{- end }}

{{/* The common fields of the containers with the image of etcd. */}}
{{- define "etcd-upkeep.scratchEtcdFields" -}}
{{ include "etcd-upkeep.imageFields" (dict "root" . "image" .Values.drill.image) }}
{{ include "etcd-upkeep.scratchFields" . }}
volumeMounts:
  - { name: drill, mountPath: /drill }
{{- end }}

{{- define "etcd-upkeep.scratchFields" -}}
securityContext:
  {{- toYaml .Values.securityContext | nindent 2 }}
resources:
  {{- toYaml .Values.drill.resources | nindent 2 }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/*
A kube-apiserver on the temporary etcd, only for its own pod. It listens on loopback, and its keys, token and policy are created
for this pod. With the token, clients can only read. Restored objects cannot make it send requests: admission webhooks are disabled,
and aggregated APIs and conversion webhooks would go through a socket that does not exist.
Arguments: root, credentials.
*/}}
{{- define "etcd-upkeep.apiserverContainers" -}}
{{- with .root }}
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
  {{- with $.credentials }}
  env:
    {{- . | nindent 4 }}
  {{- end }}
{{- with $.credentials }}
# kube-apiserver can only authenticate to etcd with a certificate, and the temporary etcd does not request one.
- name: auth
  {{- include "etcd-upkeep.scratchEtcdFields" $.root | nindent 2 }}
  command: [etcdctl, --endpoints=http://127.0.0.1:2379, auth, disable]
  env:
    {{- . | nindent 4 }}
{{- end }}
- name: apiserver-files
  {{- include "etcd-upkeep.scratchUpkeepFields" . | nindent 2 }}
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
  {{- include "etcd-upkeep.imageFields" (dict "root" . "image" $image) | nindent 2 }}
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
  securityContext:
    {{- /*
    kube-apiserver has the file capability NET_BIND_SERVICE, so it only starts if the container may have it. The process does not
    get it, because allowPrivilegeEscalation is false.
    */}}
    {{- $context := deepCopy .Values.securityContext }}
    {{- $capabilities := $context.capabilities | default dict }}
    {{- $added := append ($capabilities.add | default list) "NET_BIND_SERVICE" | uniq }}
    {{- set $context "capabilities" (set $capabilities "add" $added) | toYaml | nindent 4 }}
  resources:
    {{- toYaml $kubernetes.resources | nindent 4 }}
  terminationMessagePolicy: FallbackToLogsOnError
  volumeMounts:
    - { name: drill, mountPath: /drill }
    - { name: apiserver, mountPath: /apiserver }
{{- end }}
{{- end }}
