# Chart values that enable the metrics of runs, their alerts, and the Grafana dashboard. Adjust them, then run:
#   helm upgrade etcd-upkeep ./chart -n kube-system --reset-then-reuse-values -f monitoring-values.yaml
#
# To verify the setup, query Prometheus after the next run:
#   etcd_upkeep_build_info{cluster="production"}
#                             if it is missing, see docs/monitoring.md#etcdupkeepnotseen. Use your clusterName.
#                             Without one, or with prometheusRule.runs.allClusters, omit the label
#   kube_cronjob_created      if it is missing, install kube-state-metrics
#   etcd_server_has_leader    if it is missing, see docs/monitoring.md#etcds-own-metrics

# Without a name, a run or a guard check that cannot reach etcd cannot push its metrics. The name is also the directory of
# the backups in the store, so do not change a name that is already set.
# clusterName: production

metrics:
  # Start the Pushgateway with --persistence.file. Scrape it and kube-state-metrics with `honor_labels: true`.
  # If the URL contains a password, set METRICS_PUSHGATEWAY_URL from a Secret in `extraEnv` instead.
  #
  # To remove a cluster's metrics, run this for each JOB (etcd-upkeep, etcd-upkeep-backup, etcd-upkeep-guard, etcd-upkeep-drill):
  #   curl -X DELETE http://pushgateway.monitoring.svc:9091/metrics/job/JOB/cluster/NAME
  pushgatewayUrl: http://pushgateway.monitoring.svc:9091
  # To use node_exporter instead, enable this. The pod needs write access to `hostPath`, which usually belongs to root.
  # If several nodes have metrics, the alerts and the dashboard use the newest run.
  textfile:
    enabled: false

prometheusRule:
  enabled: true
  # Must match the `ruleSelector` of your Prometheus.
  labels: { release: kube-prometheus-stack }
  runs:
    enabled: true

# A ConfigMap for the sidecar of Grafana's chart. Without the sidecar, import chart/dashboards/etcd-upkeep.json.
# One dashboard shows all clusters.
dashboard:
  enabled: true
