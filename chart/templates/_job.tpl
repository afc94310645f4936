{{/* The Job and the pod of everything that connects to the cluster's etcd, with the mounts of the certificates. */}}

{{/* The Job of a run (component ""), of "backup" or of "guard". Arguments: root, component. */}}
{{- define "etcd-upkeep.jobSpec" -}}
{{- with .root -}}
backoffLimit: {{ int64 .Values.backoffLimit }}
activeDeadlineSeconds: {{ ternary .Derived.deadlines.backup .Derived.deadlines.run (eq $.component "backup") }}
podFailurePolicy:
  rules:
    # A configuration error, a failure after the backup, or another run in progress: a retry would not help.
    - action: FailJob
      onExitCodes:
        containerName: etcd-upkeep
        operator: In
        values: [2, 5, 6]
    - action: Ignore
      onPodConditions:
        - type: DisruptionTarget
          status: "True"
template:
  metadata:
    {{- include "etcd-upkeep.metadata" (dict "root" . "component" $.component "labels" .Values.podLabels "annotations" .Values.podAnnotations) | nindent 4 }}
  spec:
    {{- include "etcd-upkeep.runPod" $ | nindent 4 }}
{{- end }}
{{- end }}

{{/* The TTL of a scheduled Job, indented for a CronJob. It is not part of jobSpec, because the first Job must not have one. */}}
{{- define "etcd-upkeep.jobTtl" -}}
{{- if not (has .Values.ttlSecondsAfterFinished (list nil "")) }}
      ttlSecondsAfterFinished: {{ include "etcd-upkeep.toInteger" .Values.ttlSecondsAfterFinished }}
{{- end }}
{{- end }}

{{/*
How long a check of the guard stays while etcd is nearly full: until the next one is due. 0 with a volume that only one node may be
able to mount, because the check would keep runs, backups and drills on other nodes from that volume.
*/}}
{{- define "etcd-upkeep.staySeconds" -}}
{{- $stay := include "etcd-upkeep.shortestGapSeconds" .Derived.schedules.guard }}
{{- $sharedClaim := ternary (include "etcd-upkeep.claimName" .) "" (has "ReadWriteMany" .Values.backup.persistence.accessModes) }}
{{- range (include "etcd-upkeep.runPod" (dict "root" . "component" "guard") | fromYaml).volumes }}
{{- $isShared := pick . "hostPath" "nfs" "emptyDir" "secret" "configMap" "projected" "downwardAPI" "csi" "ephemeral" "image" }}
{{- if not (or $isShared (and .persistentVolumeClaim (eq .persistentVolumeClaim.claimName $sharedClaim))) }}{{ $stay = 0 }}{{ end }}
{{- end }}
{{- $stay }}
{{- end }}

{{/* The pod of a run (component ""), of "backup", "guard" or "test". Arguments: root, component. */}}
{{- define "etcd-upkeep.runPod" -}}
{{- with .root }}
{{- $entries := include "etcd-upkeep.runVolumes" . }}
{{- if and (ne $.component "guard") .Derived.hasCopy }}
{{- if hasPrefix "file:" .Values.backup.copy.store }}
{{- include "etcd-upkeep.checkStoreMounted" (dict "root" . "store" .Values.backup.copy.store "hint" "backup.copy.store. Mount") }}
{{- end }}
{{- $entries = print $entries (include "etcd-upkeep.fileVolumes" .Derived.copy.files) }}
{{- end }}
{{- $env := include "etcd-upkeep.runEnv" $ | trimPrefix "\n" }}
{{- $pod := include "etcd-upkeep.splitVolumes" (dict "entries" $entries "podName" "the run") | fromJson -}}
restartPolicy: Never
terminationGracePeriodSeconds: {{ int64 .Values.terminationGracePeriodSeconds }}
hostNetwork: {{ .Values.hostNetwork }}
{{- if and .Values.hostNetwork (not .Values.dnsPolicy) (include "etcd-upkeep.needsClusterDns" (dict "root" . "env" (fromYamlArray $env))) }}
dnsPolicy: ClusterFirstWithHostNet
{{- end }}
{{ include "etcd-upkeep.commonPodSpec" . }}
{{ include "etcd-upkeep.placement" (dict "root" . "needsControlPlane" .Values.hostNetwork) }}
{{- /*
Jobs that cannot start pile up until their deadline. If they come more often than hourly, their requests can fill a node, and with a
system priority they would preempt its other pods. guard-cronjob.yaml decides for the guard.
*/}}
{{- $schedule := get (dict "" .Derived.schedules.run "backup" .Values.backup.schedule) $.component }}
{{- $isFrequent := lt (include "etcd-upkeep.shortestGapSeconds" $schedule | int64) 3600 }}
{{- with ternary "" .Values.priorityClassName (and $isFrequent (hasPrefix "system-" .Values.priorityClassName)) }}
priorityClassName: {{ . | quote }}
{{- end }}
containers:
  - name: etcd-upkeep
    {{- include "etcd-upkeep.imageFields" (dict "root" .) | nindent 4 }}
    {{- with $.component }}
    args: [{{ ternary "check" . (eq . "test") }}]
    {{- end }}
    env:
      {{- $env | nindent 6 }}
    securityContext:
      {{- toYaml .Values.securityContext | nindent 6 }}
    resources:
      {{- toYaml .Values.resources | nindent 6 }}
    # If the process dies without a report, Kubernetes shows the end of its log instead.
    terminationMessagePolicy: FallbackToLogsOnError
    {{- with $pod.mounts }}
    volumeMounts:
      {{- toYaml . | nindent 6 }}
    {{- end }}
{{- with $pod.volumes }}
volumes:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Not empty if an address in these variables is a Service, which the node's DNS does not know. Other pods keep the node's DNS, because
it also works in a broken cluster. lookup returns nothing for helm template and Argo CD. It needs no additional permission, because
Helm stores the release in a Secret. Arguments: root, env.
*/}}
{{- define "etcd-upkeep.needsClusterDns" -}}
{{- $aliases := list }}
{{- range .root.Values.hostAliases }}{{ $aliases = concat $aliases (.hostnames | default list) }}{{ end }}
{{- range .env }}
{{- if regexMatch "_(URL|ENDPOINTS?|HOST|CONNECTION_STRING)(_|$)|^HTTPS?_PROXY$" (upper .name) }}
{{- $value := .value | default "" | toString }}
{{- with (.valueFrom | default dict).secretKeyRef }}
{{- $value = lookup "v1" "Secret" $.root.Release.Namespace .name | dig "data" .key "" | b64dec }}
{{- end }}
{{- range regexFindAll "[a-z0-9.-]+" (lower $value) -1 }}
{{- if and (regexMatch "[.](svc|cluster[.]local)[.]?$" .) (not (has . $aliases)) }}yes{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The entries for splitVolumes. */}}
{{- define "etcd-upkeep.runVolumes" -}}
{{- $tls := .Values.etcd.tls }}
{{- $ownCa := or $tls.ca.existingSecret $tls.ca.existingConfigMap }}
{{- if $tls.enabled }}
{{- if $ownCa }}
{{- include "etcd-upkeep.fileVolumes" (list (dict "directory" "etcd-ca" "name" "ca.crt" "secret" $tls.ca.existingSecret "configMap" $tls.ca.existingConfigMap "key" $tls.ca.key)) }}
{{- end }}
{{- /* Without items, all keys of the Secret would be mounted. */}}
{{- if and $tls.existingSecret (or $tls.secretKeys.cert (not $ownCa)) }}
- name: pki
  mount: { mountPath: /pki, readOnly: true }
  secret:
    secretName: {{ $tls.existingSecret | quote }}
    # The pod's user must be able to read them, and the pod has no other user.
    defaultMode: 0444
    items:
      {{- if not $ownCa }}
      - key: {{ $tls.secretKeys.cacert | quote }}
        path: ca.crt
      {{- end }}
      {{- if $tls.secretKeys.cert }}
      - key: {{ $tls.secretKeys.cert | quote }}
        path: client.crt
      - key: {{ $tls.secretKeys.key | quote }}
        path: client.key
      {{- end }}
{{- else if not $tls.existingSecret }}
{{- if not $ownCa }}
- name: etcd-ca
  mount: { mountPath: /pki/ca.crt, readOnly: true }
  hostPath:
    path: {{ $tls.hostPath.cacert | quote }}
    type: File
{{- end }}
{{- if $tls.hostPath.cert }}
- name: etcd-cert
  mount: { mountPath: /pki/client.crt, readOnly: true }
  hostPath:
    path: {{ $tls.hostPath.cert | quote }}
    type: File
- name: etcd-key
  mount: { mountPath: /pki/client.key, readOnly: true }
  hostPath:
    path: {{ $tls.hostPath.key | quote }}
    type: File
{{- end }}
{{- end }}
{{- end }}
{{- with .Derived.dataDir }}
- name: etcd-data
  mount: { mountPath: /etcd-data, readOnly: true }
  hostPath:
    path: {{ . | quote }}
    {{- /*
    A wrong path must not prevent a backup, so a missing directory is created. kubelet would also do that on a node where the pod
    cannot start. Without a type, the container runtime does it, and only on a node that has the certificates.
    */}}
    {{- if $.Values.etcd.dataDir }}
    type: DirectoryOrCreate
    {{- end }}
{{- end }}
{{- with and .Values.metrics.textfile.enabled .Values.metrics.textfile.hostPath }}
- name: textfile
  mount: { mountPath: /textfile }
  hostPath:
    path: {{ . | quote }}
    # A missing directory must not prevent a backup.
    type: DirectoryOrCreate
{{- end }}
{{- if and .Values.backup.files (not .Values.backup.ageRecipients) (not (hasKey .Derived.extraEnv "BACKUP_AGE_RECIPIENTS")) }}
{{- fail "\n\nbackup.files needs backup.ageRecipients: the files contain private keys, so they are only stored encrypted. Add an age public key." }}
{{- end }}
{{- range $index, $path := .Values.backup.files }}
- name: backup-file-{{ $index }}
  # The same path as on the node, so that a restore can unpack the files there.
  mount: { mountPath: {{ $path | quote }}, readOnly: true }
  # Without a type, because a missing path must not prevent the backup of etcd.
  hostPath:
    path: {{ $path | quote }}
{{- end }}
{{- include "etcd-upkeep.storeVolumes" (dict "root" . "readOnly" false) }}
{{- end }}

{{/*
A Job cannot change its pod, so a changed Job gets a new name. Otherwise the API server would refuse it, because Argo CD treats every
sync as an installation.
*/}}
{{- define "etcd-upkeep.firstJobName" -}}
{{- $hash := include "etcd-upkeep.jobSpec" (dict "root" . "component" "") | sha256sum | trunc 8 }}
{{- include "etcd-upkeep.objectName" (dict "root" . "suffix" (printf "-first-%s" $hash) "maxLength" 63) }}
{{- end }}
