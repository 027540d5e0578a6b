// ---- the server's list of jobs ----
const POLL_INTERVAL = 2000 // as in reader.go
const PATIENCE = 7000 // without a response for this long, the data counts as out of date
const PROBE_PATIENCE = 2500
const MAX_POLLS_BESIDE_PROBE = 3 // a browser has six connections to a server, and a probe that waits for one would blame the server
const OWED_IS_ESTIMATED = false
const STORE_HINT = 'Add --addr for a cluster, or --store and --table for a SQL store. '

const S = {
  live: false, heard: 0, offset: Date.now() - performance.now(),
  storeFailure: null, serverError: '', // why the last poll has failed
  probedAt: 0, serverIsAlive: false, // see probeServer
  statusPage: '', // the URL of a node's status page, if the server has named one
}
// Without the user and password of the page's URL, which fetch rejects.
const endpoint = location.origin + location.pathname
let requestsSent = 0, latestAnswered = 0, requestsInFlight = 0
const jobsAreCurrent = () => S.live

// The records keep no grants, so the page knows only since when it has seen the shards of a job held.
const pastGrants = () => []
const shardsHeldSince = new Map

// statusPageOf returns the target of a response's link with the relation "status", or ''.
function statusPageOf(response) {
  const target = response.headers.get('Link')?.match(/<([^>]*)>[^<]*;\s*rel="?status\b/i)?.[1]
  const link = Object.assign(document.createElement('a'), { href: target, username: '', password: '' }) // older browsers lack URL.parse
  return target && /^https?:$/.test(link.protocol) ? link.href : ''
}

async function fetchJobs() {
  try {
    const response = await fetch(endpoint + '?' + new URLSearchParams({ list: '', q: query, only, open: openJob }), { signal: AbortSignal.timeout(6e4) })
    const body = await response.json().catch(() => null)
    S.statusPage = statusPageOf(response)
    return body?.jobs || body?.storeError ? body : { serverError: `It has responded with status ${response.status} and no jobs. If your login has expired, reload the page.` }
  } catch {
    return { serverError: 'It does not respond, or your login has expired.' }
  }
}

// probeServer finds out whether an unanswered poll waits for the store or for the server, with a request that needs no store.
// S.probedAt is the time of the first probe since the server has last responded, or 0.
let isProbing = false
async function probeServer() {
  if (isProbing || requestsInFlight > MAX_POLLS_BESIDE_PROBE) return
  isProbing = true
  S.probedAt ||= performance.now()
  const body = await fetch(endpoint + '?alive', { signal: AbortSignal.timeout(6e4) }).then(response => response.json()).catch(() => null)
  isProbing = false
  if (body?.alive) Object.assign(S, { probedAt: 0, serverIsAlive: requestsInFlight > 0 })
  wake()
}

const serverIsSilent = () => S.probedAt > 0 && performance.now() - S.probedAt > PROBE_PATIENCE

async function loadJobs() {
  const request = ++requestsSent, open = openJob
  requestsInFlight++
  const list = await fetchJobs()
  requestsInFlight--
  Object.assign(S, { probedAt: 0, serverIsAlive: false })
  if (request < latestAnswered) return
  latestAnswered = request
  Object.assign(S, { storeFailure: list.storeError ? list : null, serverError: list.serverError || '' })
  if (list.now) S.offset = list.now - performance.now()
  if (list.jobs) {
    jobList = list
    missingJob = list.open ? '' : open
    S.heard = performance.now()
    for (const j of list.jobs) {
      if (!j.shardsHeld) shardsHeldSince.delete(j.name)
      else if (!shardsHeldSince.has(j.name)) shardsHeldSince.set(j.name, list.readAt)
    }
  }
  wake()
}

setInterval(() => {
  if (document.hidden) return
  if (requestsInFlight) probeServer(); else loadJobs()
  followRequest()
}, POLL_INTERVAL)
document.addEventListener('visibilitychange', () => {
  // A hidden page neither polls nor draws, so its tab must not go on saying that all is well.
  if (document.hidden) drawTab('none', 'Jobs'); else loadJobs()
})
