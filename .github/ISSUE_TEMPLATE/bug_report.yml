name: Bug report
description: Something does not work as documented
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        If you found a vulnerability, [report it privately](https://github.com/no.owner/etcd-upkeep/security/advisories/new).
        If your cluster is down, [Troubleshooting](https://github.com/no.owner/etcd-upkeep/blob/main/docs/troubleshooting.md)
        and [Restore](https://github.com/no.owner/etcd-upkeep/blob/main/docs/restore.md) are faster than an issue.
  - type: textarea
    id: what
    attributes:
      label: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    id: report
    attributes:
      label: Report or output
      description: >-
        For a run, paste the last log line, which has `"msg":"report"`. For another command, paste its output. If the exit code
        is 1, include the stack trace. The report has no secrets, but you may want to redact member names and endpoints.
      render: json
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: etcd-upkeep version
      description: "`version` in the report, or the commit it was built from"
    validations:
      required: true
  - type: input
    id: etcd
    attributes:
      label: etcd version and number of members
      placeholder: 3.6.5, three members
    validations:
      required: true
  - type: input
    id: kubernetes
    attributes:
      label: Kubernetes version and distribution, if any
      placeholder: 1.37, kubeadm
  - type: dropdown
    id: store
    attributes:
      label: Store
      options:
        - Directory on the node
        - PVC
        - Other volume
        - Amazon S3
        - Other S3 server
        - Google Cloud Storage
        - Azure Blob Storage
        - No store
  - type: textarea
    id: values
    attributes:
      label: Chart values or environment variables
      description: >-
        Paste the output of `helm get values etcd-upkeep`. Remove passwords, keys, bucket credentials and heartbeat URLs.
      render: yaml
  - type: textarea
    id: more
    attributes:
      label: Steps to reproduce, and other details
