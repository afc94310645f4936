{{- /*
A Job cannot change its pod, so a changed Job gets a new name. Otherwise the API server would refuse it, because Argo CD treats every
sync as an installation.
*/}}
{{- define "etcd-upkeep.firstJobName" -}}
{{- $hash := include "etcd-upkeep.runJob" . | sha256sum | trunc 8 }}
{{- include "etcd-upkeep.objectName" (dict "root" . "suffix" (printf "-first-%s" $hash) "maxLength" 63) }}
{{- end }}

{{- include "etcd-upkeep.normalizeValues" . }}
{{- if .Derived.hasFirstJob }}
{{- /*
Not a Helm hook. Installers wait for the PVC before they run a post-install hook, and so does Argo CD with PostSync. If the PVC
waits for its first pod, that is a deadlock. A pre-install hook would have no PVC and no ServiceAccount. Hook objects are also
never pruned.

No ttlSecondsAfterFinished: GitOps tools would recreate the deleted Job, and it would run again.
*/}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "etcd-upkeep.metadata" (dict "root" . "name" (include "etcd-upkeep.firstJobName" .) "labels" .Values.jobLabels "annotations" .Values.jobAnnotations) | nindent 2 }}
spec:
  {{- include "etcd-upkeep.runJob" . | nindent 2 }}
{{- end }}
