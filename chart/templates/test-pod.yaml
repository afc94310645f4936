{{- include "etcd-upkeep.normalizeValues" . }}
{{- /*
A Pod, because `helm test --logs` cannot read the log of a Job, and the alerts count Jobs. It stays until the next test, because
Helm would delete it before it reads the log.
*/}}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation" }}
{{- $name := include "etcd-upkeep.objectName" (dict "root" . "suffix" "-test" "maxLength" 63) }}
apiVersion: v1
kind: Pod
metadata:
  {{- include "etcd-upkeep.metadata" (dict "root" . "component" "test" "name" $name "labels" .Values.podLabels "annotations" (merge $hook .Values.podAnnotations)) | nindent 2 }}
spec:
  activeDeadlineSeconds: 600
  {{- include "etcd-upkeep.etcdPod" (dict
    "root" .
    "args" (list "check")
    "env" (include "etcd-upkeep.runEnv" .)
    "volumes" .Derived.volumes.withCopy
    "priorityClassName" .Values.priorityClassName
  ) | nindent 2 }}
