# Run with: promtool test rules alerts_test.yaml
# Each rule has a case in which it fires. The first case checks that a healthy cluster fires none.
rule_files: [alerts.yaml]
evaluation_interval: 15s
tests:
- name: a healthy cluster, during a rollout that replaces an instance
  interval: 15s
  input_series:
  - {series: 'raftlease_leader{job="o",instance="a"}', values: 1x120}
  - {series: 'raftlease_leader{job="o",instance="b"}', values: 0x20 stale}
  - {series: 'raftlease_leader{job="o",instance="c"}', values: _x22 0x98}
  - {series: 'raftlease_voters{job="o",instance="a"}', values: 3x120}
  - {series: 'raftlease_voters_up{job="o",instance="a"}', values: 3x20 2x2 3x96}
  - {series: 'raftlease_healthy{job="o",instance="a"}', values: 1x120}
  - {series: 'raftlease_voters_colocated{job="o",instance="a"}', values: 0x20 1x8 0x90}
  - {series: 'raftlease_warning{job="o",instance="a",kind="settings"}', values: 0x20 1x40 0x58}
  - {series: 'raftlease_warning{job="o",instance="a",kind="registry"}', values: 0x20 1x2 0x96}
  - {series: 'raftlease_warning{job="o",instance="a",kind="certificate"}', values: 0x120}
  - {series: 'raftlease_warning{job="o",instance="a",kind="rules"}', values: 0x120}
  - {series: 'raftlease_certificate_expiry_timestamp_seconds{job="o",instance="a"}', values: 9000000x120}
  - {series: 'raftlease_certificate_expiry_timestamp_seconds{job="without TLS",instance="z"}', values: 0x120}
  - {series: 'raftlease_forced_elections_total{job="o",instance="a"}', values: 0x70 1 2 3x47}
  - {series: 'raftlease_write_seconds_bucket{job="o",instance="a",le="0.1"}', values: 0+100x120}
  - {series: 'raftlease_write_seconds_bucket{job="o",instance="a",le="+Inf"}', values: 0+100x120}
  - {series: 'raftlease_renewal_left_ratio_bucket{job="o",instance="a",le="0.3"}', values: 0+1x120}
  - {series: 'raftlease_renewal_left_ratio_count{job="o",instance="a"}', values: 0+100x120}
  - {series: 'raftlease_limit_used{job="o",instance="a",of="names"}', values: 80x120}
  - {series: 'raftlease_limit_most{job="o",instance="a",of="names"}', values: 100x120}
  - {series: 'raftlease_job_losses_total{job="o",instance="a",name="x",reason="expired"}', values: 0x120}
  - {series: 'raftlease_job_failures_total{job="o",instance="a",name="x"}', values: 0x120}
  - {series: 'raftlease_job_events_total{job="o",instance="a",name="x",event="renewed"}', values: 0+3x120}
  - {series: 'up{job="another service",instance="z"}', values: 0x120}
  promql_expr_test:
  - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 30m, exp_samples: []}

- name: all nodes are down, while another cluster is healthy
  interval: 15s
  input_series:
  - {series: 'raftlease_leader{job="o",instance="a"}', values: 1x4 stale}
  - {series: 'raftlease_leader{job="o",instance="b"}', values: 0x4 stale}
  - {series: 'raftlease_leader{job="p",instance="a"}', values: 1x40}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 3m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseAllNodesDown",alertstate="firing",severity="critical",job="o"}'}

- name: two of three votes share a machine
  interval: 15s
  input_series:
  - {series: 'raftlease_voters_colocated{job="o",instance="a"}', values: 1x60}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 11m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseVotersColocated",alertstate="firing",severity="warning",job="o"}'}

- name: the registry is unavailable, and the leader changes meanwhile
  interval: 15s
  input_series:
  - {series: 'raftlease_warning{job="o",instance="a",kind="registry"}', values: 1x4 0x16}
  - {series: 'raftlease_warning{job="o",instance="b",kind="registry"}', values: 0x4 1x16}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 3m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseRegistryUnavailable",alertstate="firing",severity="warning",job="o"}'}

- name: data is lost, and the warning ends
  interval: 1m
  input_series:
  - {series: 'raftlease_warning{job="o",instance="a",kind="data-lost"}', values: 0x4 1x10 0x10}
  - {series: 'raftlease_data_lost_timestamp_seconds{job="o",instance="a"}', values: 0x4 300x21}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 5m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseDataLost",alertstate="firing",severity="warning",job="o"}'}
  - {expr: 'ALERTS', eval_time: 20m, exp_samples: []}

- name: the data is too large to be saved
  interval: 1m
  input_series:
  - {series: 'raftlease_warning{job="o",instance="a",kind="data-too-large"}', values: 1x10}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 6m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseDataTooLarge",alertstate="firing",severity="warning",job="o"}'}

- name: a member catches up for a minute, and later lags for longer
  interval: 15s
  input_series:
  - {series: 'raftlease_warning{job="o",instance="a",kind="lag"}', values: 1x4 0x15 1x20}
  promql_expr_test:
  - {expr: 'ALERTS{alertstate="firing"}', eval_time: 3m, exp_samples: []}
  - expr: ALERTS{alertstate="firing"}
    eval_time: 8m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseMemberLagging",alertstate="firing",severity="warning",job="o"}'}

- name: a member keeps other settings
  interval: 15s
  input_series:
  - {series: 'raftlease_warning{job="o",instance="a",kind="settings"}', values: 1x80}
  - {series: 'raftlease_warning{job="o",instance="b",kind="settings"}', values: 1x80}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 16m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseSettingsDiffer",alertstate="firing",severity="warning",job="o"}'}

- name: the rules file is invalid
  interval: 15s
  input_series:
  - {series: 'raftlease_warning{job="o",instance="a",kind="rules"}', values: 1x20}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 3m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseRulesInvalid",alertstate="firing",severity="warning",job="o",instance="a",kind="rules"}'}

- name: a certificate expires after 10 minutes
  interval: 15s
  input_series:
  - {series: 'raftlease_warning{job="o",instance="a",kind="certificate"}', values: 1x60}
  - {series: 'raftlease_certificate_expiry_timestamp_seconds{job="o",instance="a"}', values: 600x60}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 5m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseCertificateExpiring",alertstate="firing",severity="warning",job="o",instance="a",kind="certificate"}'}
  - expr: ALERTS{alertstate="firing"}
    eval_time: 11m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseCertificateExpired",alertstate="firing",severity="critical",job="o",instance="a"}'}

- name: no leader
  interval: 15s
  input_series:
  - {series: 'raftlease_leader{job="o",instance="a"}', values: 1x4 0x20}
  - {series: 'raftlease_leader{job="o",instance="b"}', values: 0x24}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 2m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseNoLeader",alertstate="firing",severity="critical",job="o"}'}

- name: leadership moves between the scrapes
  interval: 15s
  input_series:
  - {series: 'raftlease_leader{job="o",instance="a"}', values: 1x4 0x4 1x10}
  - {series: 'raftlease_healthy{job="o",instance="a"}', values: 1x20}
  promql_expr_test:
  - {expr: 'count_over_time(ALERTS[5m])', eval_time: 5m, exp_samples: []}

- name: one of three voters is down
  interval: 15s
  input_series:
  - {series: 'raftlease_leader{job="o",instance="a"}', values: 1x20}
  - {series: 'raftlease_voters{job="o",instance="a"}', values: 3x20}
  - {series: 'raftlease_voters_up{job="o",instance="a"}', values: 2x20}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 3m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseNoMoreMayFail",alertstate="firing",severity="warning",job="o"}'}

- name: an unhealthy node
  interval: 15s
  input_series:
  - {series: 'raftlease_healthy{job="o",instance="a"}', values: 1x4 0x20}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 3m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseNodeUnhealthy",alertstate="firing",severity="warning",job="o",instance="a"}'}

- name: frequent elections
  interval: 15s
  input_series:
  - {series: 'raftlease_forced_elections_total{job="o",instance="a"}', values: 1x4 2 3x14}
  - {series: 'raftlease_forced_elections_total{job="o",instance="b"}', values: 0x8 1 2x10}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 5m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseElections",alertstate="firing",severity="warning",job="o"}'}

- name: a slow disk
  interval: 15s
  input_series:
  - {series: 'raftlease_write_seconds_bucket{job="o",instance="a",le="0.25"}', values: 0+90x60}
  - {series: 'raftlease_write_seconds_bucket{job="o",instance="a",le="1"}', values: 0+100x60}
  - {series: 'raftlease_write_seconds_bucket{job="o",instance="a",le="+Inf"}', values: 0+100x60}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 12m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseSlowDisk",alertstate="firing",severity="warning",job="o",instance="a"}'}

- name: late renewals
  interval: 15s
  input_series:
  - {series: 'raftlease_renewal_left_ratio_bucket{job="o",instance="a",le="0.3"}', values: 0+10x40}
  - {series: 'raftlease_renewal_left_ratio_count{job="o",instance="a"}', values: 0+100x40}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 7m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseLateRenewals",alertstate="firing",severity="warning",job="o"}'}

- name: a limit is near
  interval: 15s
  input_series:
  - {series: 'raftlease_limit_used{job="o",instance="a",of="names"}', values: 81x40}
  - {series: 'raftlease_limit_most{job="o",instance="a",of="names"}', values: 100x40}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 6m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseNearLimit",alertstate="firing",severity="warning",job="o",instance="a",of="names"}'}

- name: the first lost lease of a process
  interval: 15s
  input_series:
  - {series: 'raftlease_job_losses_total{job="o",instance="a",name="x",reason="expired"}', values: 0x8 1x20}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 3m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseJobLostItsLease",alertstate="firing",severity="info",job="o",name="x",reason="expired"}'}

- name: the first failure of a process
  interval: 15s
  input_series:
  - {series: 'raftlease_job_failures_total{job="o",instance="a",name="x"}', values: 0x8 1x20}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 3m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseJobFailing",alertstate="firing",severity="warning",job="o",name="x"}'}

- name: a skipped and an interrupted run
  interval: 15s
  input_series:
  - {series: 'raftlease_job_events_total{job="o",instance="a",name="x",event="skipped"}', values: 0x8 1x20}
  - {series: 'raftlease_job_events_total{job="o",instance="a",name="x",event="interrupted"}', values: 0x8 1x20}
  promql_expr_test:
  - expr: ALERTS{alertstate="firing"}
    eval_time: 3m
    exp_samples:
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseScheduledRunMissed",alertstate="firing",severity="warning",job="o",name="x",event="skipped"}'}
    - {value: 1, labels: 'ALERTS{alertname="RaftleaseScheduledRunMissed",alertstate="firing",severity="warning",job="o",name="x",event="interrupted"}'}

- name: a full quota keeps jobs from registering until it is raised, and the leader changes meanwhile
  interval: 1m
  input_series:
  - {series: 'raftlease_jobs_unregistered{job="o",instance="a"}', values: 794x4 0x10}
  - {series: 'raftlease_jobs_unregistered{job="o",instance="b"}', values: 0x4 794x4 0x5}
  promql_expr_test:
  - expr: 'count by (job) (ALERTS{alertname="RaftleaseJobUnregistered",alertstate="firing"})'
    eval_time: 6m
    exp_samples: [{labels: '{job="o"}', value: 1}]
  - {expr: ALERTS, eval_time: 11m, exp_samples: []}
