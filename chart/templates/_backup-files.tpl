{{/* backup.files has the same paths in the pod as on the node, so that a restore can unpack them there. */}}
{{- define "etcd-upkeep.backupFileMounts" }}
{{- if and .Values.backup.files (not .Values.backup.ageRecipients) (not (has "BACKUP_AGE_RECIPIENTS" (include "etcd-upkeep.extraNames" . | fromJsonArray))) }}
{{- fail "\n\nbackup.files needs backup.ageRecipients: the files contain private keys, and are only stored encrypted." }}
{{- end }}
{{- range $index, $path := .Values.backup.files }}
- name: backup-file-{{ $index }}
  mountPath: {{ $path | quote }}
  readOnly: true
{{- end }}
{{- end }}

{{/* Without a type, because a missing path must not prevent the backup of etcd. */}}
{{- define "etcd-upkeep.backupFileVolumes" }}
{{- range $index, $path := .Values.backup.files }}
- name: backup-file-{{ $index }}
  hostPath:
    path: {{ $path | quote }}
{{- end }}
{{- end }}
