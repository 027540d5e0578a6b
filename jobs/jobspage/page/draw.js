// ---- drawing ----
const ZOOM = [[3e5, '5 min'], [36e5, '1 h'], [DAY, '1 day'], [10 * DAY, '10 days']] // a record keeps 8 runs
const longestSpan = () => 10 * DAY
const story = t => moment(t)

// By the kind of store, what to check in an outage.
const OUTAGE_CHECKS = {
  cluster: 'Check that a majority of the nodes are running, and that they and this server can reach each other.',
  sql: 'Check that the database is running, that this server can reach it, and that it has the lease table.',
}

// describeFailure returns the headline and the details for a store that cannot be read. The server may be alone in that.
function describeFailure({ storeError, isDenied, storeKind }, old) {
  const cause = `<span class="cause error">${plain(storeError)}</span>`
  if (isDenied) return ['The store refuses this server', `Check its credentials and its access rules.${old}${cause}`]
  const check = OUTAGE_CHECKS[storeKind] || 'Check that the database, or a majority of the nodes, is running, and that this server can reach it.'
  const link = S.statusPage && ` The <a href="${esc(S.statusPage)}">status page</a> shows which nodes are down.`
  return ['The store is unreachable', `${bold('No job runs')} on a replica that cannot reach the store: none starts, and those in progress stop within their TTL. ${check}${link}${old}${cause}`]
}

const describeSilence = () => `This page gets no response from its server, ${bold(plain(location.host))}. The store and the jobs may be working.`

// verdict returns [icon, sentence, what else to know]. Only a store that has just responded can be healthy.
function verdict() {
  const old = S.heard ? ` The jobs below are those of ${bold(moment(jobList.readAt))}.` : ''
  if (!S.live && !S.serverError && serverIsSilent()) return ['none', 'The server is not responding', describeSilence() + old]
  if (S.storeFailure) return ['bad', ...describeFailure(S.storeFailure, old)]
  if (S.serverError) return ['none', 'No data from the server', S.serverError + old]
  if (!S.live) return ['none', S.serverIsAlive ? 'Waiting for the store' : 'Waiting for the server', old]
  const { total, troubled, warnings } = jobList
  if (!total) return ['none', 'No jobs', 'A job appears here when a replica registers it in this store.']
  const all = bold(count(total)) + (total > 1 ? ' jobs' : ' job')
  if (troubled) return ['warn', troubleHeadline(troubled), `The store has ${all}.`]
  const [sign, headline, more] = backlog() || []
  if (headline) return [warnings ? 'warn' : sign, headline, `${more}The store has ${all}.`]
  return warnings ? ['warn', 'Serving, with warnings', `The store has ${all}.`] : ['ok', 'Healthy', `The store has ${all}, and none needs attention.`]
}

function filters() {
  const sets = [['', 'All', jobList.total], ['failed', 'Need attention', jobList.troubled], ['unfinished', 'Unfinished', jobList.unfinished ?? 0]]
  put($('#sets'), sets.map(([set, name, n]) => {
    const part = query && only === set ? count(countMatchingJobs()) + ' of ' : ''
    return n || set && only === set ? `<button data-k="${set}" aria-pressed=${only === set}>${name} <span class=m>${part}${count(n)}</span></button>` : ''
  }).join(''))
  zoomButtons(ZOOM)
}

// unrecordedUntil returns the time before which the record of a job has forgotten its runs, or 0.
function unrecordedUntil(j, runs) {
  return j.shardsHeld ? shardsHeldSince.get(j.name) : countForgotten(j) > 0 && runs.length ? min(...runs.map(r => r.a)) : 0
}

function draw() {
  S.live = S.heard > 0 && !S.storeFailure && !S.serverError && performance.now() - S.heard < PATIENCE
  frame()
  hideCoveredList()
  const [sign, headline, why] = verdict()
  drawHeader(sign, headline, why)
  drawTab(sign, headline + ' · Jobs')
  put($('#conn'), S.heard ? `<span>Read at ${clock(jobList.readAt)}</span><span>${jobList.actions ? '' : 'Read-only'}</span>` : '')
  drawWarnings(jobList.warnings || [])
  put($('#ticks'), ticks())
  put($('#over'), presentMarks().join(''))
  if (down) return
  filters()
  jobs(unrecordedUntil)
  put($('#side'), openJob ? jobPanel() : '<p class=m>Select a job to see its runs and errors.</p>')
  drawRunTime()
}

V.span = 36e5
allJobs = true
Object.assign($('#over').style, { top: '32px', bottom: 0 })
loadAddress()
