// ---- the dialog that asks before an action, and sends it ----
const dialog = $('#ask')
const CSRF_REMEDY = ' If the login requires a CSRF token, exempt this path from that check: the page sends no token, and refuses other origins by itself.'
let pending = null // the request that waits for confirmation
let sending = false
let restoreFocus = () => {} // the browser cannot do that if a poll has replaced the button that opened the dialog

// ask fixes the request now, so that later polls cannot change what the user confirms.
function ask(job, { title, times, covers, effect, warning, instead, request }) {
  if (sending) return dialog.showModal()
  if (!dialog.open) restoreFocus = rememberFocus($('#side'))
  followed = null
  pending = { id: crypto.getRandomValues(new Uint32Array(4)).join('-'), job, ...request }
  put($('#question'), `${title} ${plainTitle(job)}?`)
  put($('#subject'), `<dt>Action<dd>${request.action}<dt>Job<dd>${plain(job)}<dt>Time<dd>${times}${covers ? '<dt>Period<dd>' + covers : ''}`)
  put($('#effect'), effect)
  put($('#caution'), warning || '')
  put($('#reply'), '')
  $('#length').hidden = request.action !== 'pause'
  $('#seconds').value = 0
  $('#back').textContent = 'Back'
  Object.assign($('#confirm'), { hidden: false, textContent: 'Yes, ' + request.action })
  Object.assign($('#instead'), { hidden: !instead, textContent: `${instead?.title} instead`, onclick: () => ask(job, instead) })
  showDialog()
}

// showDialog shows a long text from its title on, although the focus is on a button at its end.
function showDialog() {
  if (!dialog.open) dialog.showModal()
  $('#back').focus({ preventScroll: true })
  dialog.scrollTop = 0
}

// send returns {outcome, message, request}. Unless the handler itself has responded, only a status below 500 proves that the request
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

$('#confirm').onclick = async () => {
  const request = pending
  if (!request) return
  pending = null
  if (request.action === 'pause') request.seconds = +$('#seconds').value
  const busy = yes => { sending = $('#confirm').disabled = $('#instead').disabled = $('#back').disabled = yes }
  busy(true)
  put($('#reply'), 'Sending…')
  const reply = await send(request)
  busy(false)
  showReply(request, reply)
  $('#confirm').hidden = $('#instead').hidden = $('#length').hidden = true
  $('#back').textContent = 'Close'
  showDialog() // Escape may have closed it
  followRequest()
  loadJobs()
}
$('#back').onclick = () => dialog.close()
dialog.onclose = () => { if (document.activeElement.matches('body, dialog *')) restoreFocus() }

// The second click of a double click hits whatever the first has put under the pointer. It must neither confirm a question
// nor close an outcome that the user has not read.
dialog.addEventListener('click', e => { if (e.detail > 1) e.stopPropagation() }, true)
dialog.addEventListener('mousedown', e => { if (e.detail > 1) e.preventDefault() }) // it would take the focus
dialog.addEventListener('keydown', e => { if (e.repeat && e.key === 'Enter') e.preventDefault() })
