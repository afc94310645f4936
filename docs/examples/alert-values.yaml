# Chart values that customize the alerts. Keep the parts that you need, and add `-f alert-values.yaml` to `helm upgrade`.
# chart/values.yaml lists every threshold under `prometheusRule`.
prometheusRule:
  enabled: true
  # Added to all alerts.
  additionalRuleLabels: { team: platform }

  guard:
    # The threshold of EtcdUpkeepGuardNotSeen and EtcdUpkeepGuardJobNoSuccess. By default it depends on `guard.schedule`:
    #   the chart's schedule   50
    #   at least hourly        150
    #   at least daily         2910 (two days)
    #   less often             20190 (two weeks)
    #   @every INTERVAL        twice the interval, plus 30
    noCheckMinutes: 90
  backup:
    # When a backup of `backup.schedule` is overdue. By default it depends on that schedule.
    noSuccessMinutes: 180
  etcd:
    compaction:
      # How many old revisions EtcdNotCompacted tolerates.
      minRevisions: 500000

  alerts:
    EtcdUpkeepRunSlow: { enabled: false }
    EtcdUpkeepNoSuccess:
      severity: page
      for: 1h # "" fires immediately
      labels: { team: storage }
      annotations: { runbook_url: https://wiki.example.com/etcd }
    EtcdQuotaUsage:
      severities: { info: "", critical: page } # "" removes the rule for that level

  # Your own rules.
  extraRules:
    - alert: EtcdDown
      expr: up{job="kube-etcd"} == 0
      for: 5m
