package manual_test

// billingJobs starts the jobs that the pages on jobs operate on: a healthy one, one whose run of yesterday has failed,
// one that is running, and one that no host has any more.
const billingJobs = `raftlease run billing/report --cron "30 2 * * *" -- true 2>/dev/null &
raftlease run billing/invoices/acme --cron "0 3 * * *" --every-time --catch-up 72h -- false 2>/dev/null &
raftlease run billing/export --cron @yearly -- sleep 1000 2>/dev/null &
raftlease run billing/old-report --cron @yearly -- true 2>/dev/null &
old=$!
for job in report export; do until raftlease jobs trigger billing/$job &>/dev/null; do sleep 0.1; done; done
until raftlease jobs rerun billing/invoices/acme --from yesterday --through yesterday &>/dev/null; do sleep 0.1; done
until raftlease jobs show billing/old-report &>/dev/null; do sleep 0.1; done
kill $old; wait $old || :
until raftlease jobs list billing/invoices/ | grep -q unfinished; do sleep 0.1; done
until raftlease jobs list billing/export | grep -q running; do sleep 0.1; done
`

// billingService starts a cluster of one with those jobs.
const billingService = `raftlease node --dir /tmp/node --listen 127.0.0.1:7400 --cluster alone 2>/dev/null &
raftlease ls --timeout 1m
` + billingJobs

// jobPageSetups has the commands that start what a page on jobs takes for granted, by the page's path below docs.
var jobPageSetups = map[string]string{"operations/jobs.md": billingService, "operations/jobs-page.md": billingService}
