# An Alertmanager route that reports the job alerts of one service as one incident, however many jobs fail.
# Copy the entry under "routes" into your configuration. It inherits the receiver of its parent.
route:
  receiver: default
  group_by: [alertname, job]
  routes:
  - matchers: ['alertname=~"RaftleaseJob.+"', 'severity="warning"']
    # "job" is the scrape job. The alert's name is left out, because one failure can fire several alerts.
    group_by: [job]
    group_wait: 1m
    # Jobs that fail later share one update per interval, so keep it longer than their jitter and attempts.
    group_interval: 15m
receivers:
- name: default
