{{/* The pod of a run, (list . ""), or of the guard, (list . "guard"). */}}
{{- define "etcd-upkeep.pod" -}}
{{- $component := index . 1 }}
{{- with index . 0 }}
{{- $mounts := include "etcd-upkeep.volumeMounts" . | trim }}
{{- $volumes := include "etcd-upkeep.volumes" . | trim }}
{{- if ne $component "guard" }}
{{- if and (include "etcd-upkeep.hasCopy" .) (hasPrefix "file:" .Values.backup.copy.store) }}
{{- include "etcd-upkeep.checkMounted" (list . .Values.backup.copy.store "backup.copy.store. Mount") }}
{{- end }}
{{- $files := include "etcd-upkeep.copyFiles" . }}
{{- $mounts = printf "%s%s" $mounts (include "etcd-upkeep.fileMounts" $files) | trim }}
{{- $volumes = printf "%s%s" $volumes (include "etcd-upkeep.fileVolumes" $files) | trim }}
{{- end }}
{{- include "etcd-upkeep.checkMounts" (list $mounts $volumes "the run") -}}
restartPolicy: Never
terminationGracePeriodSeconds: {{ int64 .Values.terminationGracePeriodSeconds }}
hostNetwork: {{ .Values.hostNetwork }}
{{ include "etcd-upkeep.podBasics" . }}
{{ include "etcd-upkeep.placement" (list . .Values.hostNetwork .Values.hostNetwork) }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
containers:
  - name: etcd-upkeep
    image: {{ include "etcd-upkeep.image" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    {{- if eq $component "guard" }}
    args: [guard]
    {{- end }}
    env:
      {{- include "etcd-upkeep.env" (list . $component) | trim | nindent 6 }}
      {{- with ternary (include "etcd-upkeep.extraEnvWithoutCopy" . | fromJsonArray) .Values.extraEnv (eq $component "guard") }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
    securityContext:
      {{- toYaml .Values.securityContext | nindent 6 }}
    resources:
      {{- toYaml .Values.resources | nindent 6 }}
    # If the process dies without a report, Kubernetes shows the end of its log instead.
    terminationMessagePolicy: FallbackToLogsOnError
    {{- with $mounts }}
    volumeMounts:
      {{- . | nindent 6 }}
    {{- end }}
{{- with $volumes }}
volumes:
  {{- . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/* What the pods of run and drill have in common. */}}
{{- define "etcd-upkeep.podBasics" -}}
serviceAccountName: {{ include "etcd-upkeep.serviceAccountName" . | quote }}
automountServiceAccountToken: false
{{- /* A Service named etcdctl would set ETCDCTL_PORT, which a run refuses as an unknown variable. */}}
enableServiceLinks: false
{{- with .Values.dnsPolicy }}
dnsPolicy: {{ . | quote }}
{{- end }}
{{- with include "etcd-upkeep.imagePullSecrets" . | trim }}
imagePullSecrets:
  {{- . | nindent 2 }}
{{- end }}
securityContext:
  {{- include "etcd-upkeep.podSecurityContext" . | nindent 2 }}
{{- with .Values.hostAliases }}
hostAliases:
  {{- toYaml . | nindent 2 }}
{{- $addresses := list }}
{{- range . }}{{ $addresses = append $addresses .ip }}{{ end }}
{{- include "etcd-upkeep.once" (list $addresses "hostAliases has the address %s twice, which Kubernetes refuses from Helm 4, Flux and Argo CD. Put all its hostnames into one entry.") }}
{{- end }}
{{- with .Values.dnsConfig }}
dnsConfig:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- /* The schema refuses every key that the pods already have: in YAML, the last one would win. */}}
{{- with .Values.extraPodSpec }}
{{ toYaml . }}
{{- end }}
{{- end }}
