{{/* The Job and the pod of everything that connects to the cluster's etcd. Each component passes in what is its own. */}}

{{/* Arguments: those of etcdPod, deadline, and optionally component. */}}
{{- define "etcd-upkeep.jobSpec" -}}
{{- /*
Jobs that cannot start pile up until their deadline. Only one gets onto each node, or they would fill it, and with a system priority
preempt its other pods. With the hash, a stuck pod blocks neither another component nor a pod with corrected values.
Without the host network, an autoscaler can add a node for each pod that waits, so only a system priority justifies the limit there.
*/}}
{{- $label := dict }}
{{- if or .root.Values.hostNetwork (hasPrefix "system-" .priorityClassName) }}
{{- $metadata := pick .root.Values "commonLabels" "commonAnnotations" "podLabels" "podAnnotations" | toJson }}
{{- $label = dict "etcd-upkeep/pod-spec-hash" (include "etcd-upkeep.etcdPod" . | print $metadata | sha256sum | trunc 16) }}
{{- end -}}
backoffLimit: {{ int64 .root.Values.backoffLimit }}
activeDeadlineSeconds: {{ .deadline }}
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
    {{- $labels := mergeOverwrite dict $label .root.Values.podLabels }}
    {{- include "etcd-upkeep.metadata" (dict "root" .root "component" .component "labels" $labels "annotations" .root.Values.podAnnotations) | nindent 4 }}
  spec:
    {{- include "etcd-upkeep.etcdPod" (set . "onePerNode" $label) | nindent 4 }}
{{- end }}

{{/* The TTL of a scheduled Job, indented for a CronJob. It is not part of jobSpec, because the first Job must not have one. */}}
{{- define "etcd-upkeep.jobTtl" -}}
{{- if not (has .Values.ttlSecondsAfterFinished (list nil "")) }}
      ttlSecondsAfterFinished: {{ include "etcd-upkeep.toInteger" .Values.ttlSecondsAfterFinished }}
{{- end }}
{{- end }}

{{/* Arguments: root, env, volumes, priorityClassName, and optionally args, resources, and onePerNode (see placement). */}}
{{- define "etcd-upkeep.etcdPod" -}}
{{- $values := .root.Values -}}
restartPolicy: Never
terminationGracePeriodSeconds: {{ int64 $values.terminationGracePeriodSeconds }}
hostNetwork: {{ $values.hostNetwork }}
{{- if and $values.hostNetwork (not $values.dnsPolicy) (include "etcd-upkeep.needsClusterDns" (dict "root" .root "env" (fromYamlArray .env))) }}
dnsPolicy: ClusterFirstWithHostNet
{{- end }}
{{ include "etcd-upkeep.commonPodSpec" .root }}
{{ include "etcd-upkeep.placement" (dict "root" .root "needsControlPlane" $values.hostNetwork "onePerNode" .onePerNode) }}
{{- with .priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
containers:
  - name: etcd-upkeep
    {{- include "etcd-upkeep.containerFields" (dict "root" .root "resources" (.resources | default $values.resources)) | nindent 4 }}
    {{- with .args }}
    args:
      {{- toYaml . | nindent 6 }}
    {{- end }}
    env:
      {{- trim .env | nindent 6 }}
    {{- include "etcd-upkeep.volumeMounts" .volumes | nindent 4 }}
{{ include "etcd-upkeep.volumes" .volumes }}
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
