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
  {{- include "etcd-upkeep.jobSpec" (dict "root" . "component" "") | nindent 2 }}
{{- end }}
