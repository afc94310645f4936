# Checks every hour that each cluster in a store has a fresh backup. See docs/fleet.md.
# Run it outside the clusters that it checks.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: etcd-upkeep-fleet
spec:
  schedule: "47 * * * *"
  concurrencyPolicy: Allow # with Forbid, a pod on a dead node would stop all later checks
  jobTemplate:
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 900
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
          containers:
            - name: fleet
              image: localhost/etcd-upkeep/etcd-upkeep:0.6.3
              imagePullPolicy: Never # for localhost/ only: remove this line if you use a registry
              args: [fleet, --expect, "prod,edge"]
              env:
                - { name: BACKUP_STORE, value: "s3://my-bucket/etcd" }
                - { name: METRICS_PUSHGATEWAY_URL, value: "http://pushgateway.monitoring:9091" }
              # The Secret contains the AWS_ variables, and HEARTBEAT_URL or NOTIFY_WEBHOOK_URL.
              envFrom:
                - secretRef: { name: etcd-upkeep-fleet }
              resources: { requests: { cpu: 100m, memory: 256Mi }, limits: { memory: 384Mi } }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
