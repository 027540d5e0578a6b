// ---- the jobs of package jobs, which the page polls: their records are data, and not events ----
const FIRST_JOBS = 6 // rows that are shown until the reader asks for more
const COLOUR = {
  unreadable: 'bad', crashed: 'bad', failed: 'bad', overdue: 'bad', unheld: 'bad',
  retrying: 'warn', paused: 'warn', interrupted: 'warn', skipped: 'warn', succeeded: 'ok',
}
const TROUBLE = {
  unreadable: 'has an unreadable record', crashed: 'has crashed', overdue: 'is overdue', unheld: 'has no holder',
  failed: 'has failed', retrying: 'is retrying',
}
let jobList = { total: 0, troubled: 0, matching: 0, jobs: [] }
let allJobs = false, openJob = '', jobRequests = 0, jobsAnswered = 0

function loadJobs() {
  if (!S.live) return
  const request = ++jobRequests
  fetch('jobs?' + new URLSearchParams({ q: query, open: openJob })).then(r => r.json()).then(list => {
    if (request < jobsAnswered) return
    jobsAnswered = request
    jobList = list
    wake()
  }).catch(() => {}) // the next poll tries again
}
setInterval(() => { if (!document.hidden) loadJobs() }, 2000)

// plain escapes any string of a record. Control and format characters become visible, so that they
// cannot hide or reverse the text around them.
const plain = text => esc(String(text ?? '').replace(/(?!\n)[\p{Cc}\p{Cf}]/gu, c => `\\u{${c.codePointAt().toString(16)}}`))
const coloured = word => `<span class=${Object.hasOwn(COLOUR, word) ? COLOUR[word] : 'm'}>${plain(word)}</span>`
const longSpan = ms => ms < 1728e5 ? span(ms) : round(ms / 864e5) + ' days'
const dateTime = text => new Date(text).toLocaleString('sv', { timeZoneName: 'short' }) // year-month-day, and 24 hours
const relative = text => {
  const d = Date.parse(text) - now()
  return d > 0 ? 'in ' + longSpan(d) : longSpan(-d) + ' ago'
}

const jobHolder = j => j.kind === 'shards' ? `${j.shardsHeld || 0} of ${j.shards} shards` : plain(holder(j.holder || ''))

// nextRun says when a job starts next, which need not be its next scheduled time.
function nextRun(j) {
  if (j.triggered) return 'triggered'
  if (j.state === 'paused') return j.pausedUntil ? 'resumes ' + relative(j.pausedUntil) : ''
  const d = min(...[j.next, j.retryAt].filter(Boolean).map(Date.parse)) - now()
  return d === Infinity ? '' : d > 0 ? 'in ' + longSpan(d) : d > -5e3 ? 'now' : `<span class=warn>${longSpan(-d)} late</span>`
}

function jobRow(j) {
  const failure = j.lastFailure
  const error = failure ? (failure.ended ? `<span class=m>${relative(failure.ended)}:</span> ` : '') + plain(failure.error || failure.outcome) : ''
  return `<tr data-job="${esc(j.name)}"${j.name === openJob ? ' class=sel' : ''}><th scope=row><button>${plain(j.name)}</button><td>${coloured(j.state)}` +
    `<td>${jobHolder(j)}<td>${j.lastSuccess ? relative(j.lastSuccess.ended) : ''}<td>${nextRun(j)}<td>${error}`
}

function jobs() {
  const { matching, jobs: loaded } = jobList, rows = allJobs ? loaded : loaded.slice(0, FIRST_JOBS)
  const toggle = loaded.length > FIRST_JOBS ? `<button id=more>${allJobs ? 'Show fewer' : 'Show more'}</button>` : ''
  const rest = matching > rows.length ? `${count(rows.length)} of ${count(matching)} jobs${allJobs ? '; search to see others' : ''}. ` : ''
  put($('#jobs'), !rows.length ? '' :
    `<table><thead><tr><th>Jobs<th>State<th>Holder<th>Last success<th>Next run<th>Last error<tbody>${rows.map(jobRow).join('')}</table>` +
    (toggle && `<p class=m>${rest}${toggle}</p>`))
}

// jobTrouble is the headline for the jobs that need attention, or ''.
function jobTrouble() {
  const { troubled, worst } = jobList
  return !troubled ? '' : troubled === 1 ? `${worst.name} ${TROUBLE[worst.state]}` : `${count(troubled)} jobs need attention`
}

function runItem(r) {
  const what = r.manual ? 'triggered' : r.shard ? 'shard ' + r.shard : r.version ? 'version ' + r.version : ''
  const took = r.started && r.ended && r.outcome !== 'crashed' ? 'took ' + span(Date.parse(r.ended) - Date.parse(r.started)) : ''
  const facts = [what, r.attempt > 1 && 'attempt ' + r.attempt, r.times > 1 && `${r.times} times`, r.replica, took].filter(Boolean)
  return `<li class=run>${coloured(r.outcome || 'running')}<time>${dateTime(r.scheduledAt || r.started || r.ended)}</time>` +
    `<p class=m>${plain(facts.join(', '))}</p>${r.error ? `<p class=error>${plain(r.error)}</p>` : ''}`
}

// oneJob is the panel of a job. Its times are absolute, so that its text can be selected.
function oneJob(close) {
  const j = jobList.open, top = `<div class=top><h2>${plain(openJob)}</h2>${close}</div>`
  if (j?.name !== openJob) return top
  const facts = [
    ['Kind', plain(j.kind)], ['Holder', jobHolder(j)], ['Schedule', plain(j.schedule)], ['Zone', plain(j.zone)],
    ['Next time', j.next && dateTime(j.next)], ['Success', j.lastSuccess && dateTime(j.lastSuccess.ended)],
    ['Paused', j.pausedSince && `${dateTime(j.pausedSince)} until ${j.pausedUntil ? dateTime(j.pausedUntil) : 'it is resumed'}`],
  ].map(([label, value]) => value ? `<dt>${label}<dd>${value}` : '').join('')
  const runs = [j.current, ...j.recent || []].filter(Boolean).map(runItem).join('')
  const word = /^\w[\w./:@-]*$/.test(j.name) ? j.name : `-- '${j.name.replaceAll("'", "'\\''")}'` // safe to paste into a shell
  const commands = [j.state === 'paused' ? 'resume' : 'pause', j.kind === 'cron' && 'trigger'].filter(Boolean)
  return `${top}<p class=big>${coloured(j.state)}</p><dl>${facts}</dl>` +
    (j.lastFailure ? `<h3>Last error</h3><p class=error>${plain(j.lastFailure.error || j.lastFailure.outcome)}</p>` : '') +
    `<h3>Recent runs</h3><ol>${runs || '<li class=m>No runs yet.'}</ol><h3>Operate this job</h3><p class=m>This page is read-only. Run:</p>` +
    commands.map(verb => `<p><code>raftlease jobs ${verb} ${plain(word)}</code></p>`).join('')
}

$('#jobs').onclick = e => {
  const row = e.target.closest('[data-job]')
  if (e.target.id === 'more') allJobs = !allJobs
  if (row) pick('', row.dataset.job)
  wake()
}
