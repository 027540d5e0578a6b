// ---- the dialog that asks before an action, sends it, and shows its outcome ----
const dialog = $('#ask')
const OUTCOMES = { // title, colour, advice
  done: ['Done', 'ok', ''],
  started: ['Done', 'ok', 'A replica has started the run. The panel shows its outcome.'],
  waiting: ['Requested', '', 'The next free replica will start it.'],
  late: ['Requested', 'warn', 'No replica has started it yet. Check that one has this job and room for a run.'],
  queued: ['Requested', '', 'It waits for the run in progress.'],
  refused: ['Not done', 'bad', 'Nothing has changed.'],
  unknown: ['Outcome unknown', 'warn', 'The action may have taken effect, or may still do so. Check the job before you repeat it.'],
}
const START_PATIENCE = 15000 // a healthy replica notices a request, and this page its run, within that time
const CSRF_REMEDY = ' If the login requires a CSRF token, exempt this path from that check: the page sends no token, and refuses other origins by itself.'
let pending = null // the request that waits for confirmation
let sending = false
let awaited = null // {job, token, since}: the dialog follows a request until a manual run of that job has a higher token
let restoreFocus = () => {} // the browser cannot do that if a poll has replaced the button that opened the dialog

// ask fixes the request now, so that later polls cannot change what the user confirms.
function ask(job, { title, times, covers, effect, warning, instead, request }) {
  if (sending) return dialog.showModal()
  if (!dialog.open) restoreFocus = rememberFocus($('#side'))
  awaited = null
  pending = { id: crypto.getRandomValues(new Uint32Array(4)).join('-'), job, ...request }
  put($('#question'), `${title} ${plain(job)}?`)
  put($('#subject'), `<dt>Action<dd>${request.action}<dt>Job<dd>${plain(job)}<dt>Time<dd>${times}${covers ? '<dt>Period<dd>' + covers : ''}`)
  put($('#effect'), effect)
  put($('#caution'), warning || '')
  put($('#reply'), '')
  $('#length').hidden = request.action !== 'pause'
  $('#seconds').value = 0
  $('#back').textContent = 'Back'
  Object.assign($('#confirm'), { hidden: false, textContent: 'Yes, ' + request.action })
  Object.assign($('#instead'), { hidden: !instead, textContent: `${instead?.title} instead`, onclick: () => ask(job, instead) })
  dialog.showModal()
  $('#back').focus()
}

// send returns {outcome, message}. Unless the handler itself has responded, only a status below 500 proves that the request
// has not reached it: a proxy can fail after it has passed the request on.
async function send(request) {
  try {
    const response = await fetch(endpoint, {
      method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(request), signal: AbortSignal.timeout(6e4),
      referrerPolicy: 'same-origin', // under the page's own policy, a browser may hide the origin that the server checks
    })
    const reply = await response.json().catch(() => null)
    if (Object.hasOwn(OUTCOMES, reply?.outcome)) return reply
    const refused = response.status >= 400 && response.status < 500
    return { outcome: refused ? 'refused' : 'unknown', message: `The server has responded with status ${response.status}. If your login has expired, reload the page.${refused ? CSRF_REMEDY : ''}` }
  } catch {
    return { outcome: 'unknown', message: 'The server has not responded.' }
  }
}

function showOutcome(outcome) {
  const [title, colour, advice] = OUTCOMES[outcome]
  put($('#question'), `<span class="${colour}">${title}</span>`)
  put($('#effect'), advice)
}

const knownRuns = j => [j?.current, j?.lastSuccess, j?.lastFailure, ...j?.recent || []].filter(Boolean)

// followRequest shows whether a trigger or a rerun has started. The store accepts them even if no replica has the job.
function followRequest() {
  if (!awaited) return
  const j = jobList.open?.name === awaited.job ? jobList.open : undefined
  if (knownRuns(j).some(r => r.manual && r.token > awaited.token)) awaited = null
  else if (j?.current) awaited.since = performance.now() // no replica can start it before that run has ended
  showOutcome(!awaited ? 'started' : j?.current ? 'queued' : performance.now() - awaited.since < START_PATIENCE ? 'waiting' : 'late')
}

$('#confirm').onclick = async () => {
  const request = pending
  if (!request) return
  pending = null
  if (request.action === 'pause') request.seconds = +$('#seconds').value
  const busy = yes => { sending = $('#confirm').disabled = $('#instead').disabled = $('#back').disabled = yes }
  const token = max(0, ...knownRuns(jobList.open).map(r => r.token || 0))
  busy(true)
  put($('#reply'), 'Sending…')
  const { outcome, message } = await send(request)
  busy(false)
  showOutcome(outcome)
  if (outcome === 'done' && ['trigger', 'rerun'].includes(request.action)) awaited = { job: request.job, token, since: performance.now() }
  followRequest()
  put($('#caution'), '')
  put($('#reply'), plain(message))
  $('#confirm').hidden = $('#instead').hidden = $('#length').hidden = true
  $('#back').textContent = 'Close'
  if (!dialog.open) dialog.showModal() // Escape has closed it
  $('#back').focus()
  loadJobs()
}
$('#back').onclick = () => dialog.close()
dialog.onclose = () => { if (document.activeElement.matches('body, dialog *')) restoreFocus() }

// The second click of a double click hits whatever the first has put under the pointer. It must neither confirm a question
// nor close an outcome that the user has not read.
dialog.addEventListener('click', e => { if (e.detail > 1) e.stopPropagation() }, true)
dialog.addEventListener('mousedown', e => { if (e.detail > 1) e.preventDefault() }) // it would take the focus
dialog.addEventListener('keydown', e => { if (e.repeat && e.key === 'Enter') e.preventDefault() })
