// ---- the jobs of package jobs, which the page polls: their records are data, and not events ----
const OWED_IS_ESTIMATED = true // a node has no cron parser
let jobRequests = 0, jobsAnswered = 0

function loadJobs() {
  if (!S.live) return
  const request = ++jobRequests
  fetch('jobs?' + new URLSearchParams({ q: query, open: openJob, names: jobList.namesId })).then(r => r.json()).then(list => {
    if (request < jobsAnswered) return
    jobsAnswered = request
    if (list.namesId !== jobList.namesId) setJobNames(list.names || [])
    jobList = list
    for (const j of list.jobs) for (const r of j.recent || []) if (r.outcome === 'canceled') markCanceled(j.name, r.token)
    wake()
  }).catch(() => {}) // the next poll tries again
}
setInterval(() => { if (!document.hidden) loadJobs() }, 2000)

const pastGrants = name => S.leases.get(name)?.past || []

function jobSection() {
  $('#table').classList.toggle('with-jobs', jobList.total > 0)
  $('#leases').hidden = jobList.total > 0 && !shown.length && (matchingJobs().length > 0 || !query && !only)
  jobs()
}

const jobPanel = () => oneJob({
  holder: j => spreadByJob.has(j.name) ? shardHolders(spreadByJob.get(j.name)) : jobHolder(j),
  leaseLink: j => S.leases.has(j.name) && `<button class=link data-lease="${esc(j.name)}">Token, waiters and holders</button>`,
})

// needAttention counts the jobs with a problem, and the other leases whose last run failed.
const needAttention = () => jobList.troubled + S.failed.size

// jobTrouble is the headline for them, or ''.
function jobTrouble() {
  const n = needAttention()
  return !n ? '' : n > 1 || jobList.worst ? troubleHeadline(n) : `${[...S.failed][0]} has failed`
}
