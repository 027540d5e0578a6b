// ---- drawing: one frame for any number of reasons, then again when time moves by a pixel ----
const SHAPE = {
  ok: '<circle cx="12" cy="12" r="11" fill="#0b8a7c"/>', warn: '<path d="M12 1l12 22H0z" fill="#e79a0c"/>',
  bad: '<path d="M1 1h22v22H1z" fill="#cf3a12"/>', none: '<circle cx="12" cy="12" r="9" fill="none" stroke="#888" stroke-width="4"/>',
}
const narrow = matchMedia('(max-width:720px)')
let frameDue = 0, timer = 0, slowly = 0, sieved = -1e9, asked = 0

function wake() {
  frameDue ||= requestAnimationFrame(() => {
    frameDue = 0
    draw()
    clearTimeout(timer)
    timer = setTimeout(wake, min(1000, max(50, V.span / width)))
  })
}

function draw() {
  const t = performance.now(), lanes = $('#ticks').clientWidth
  // Read first, then write: one layout a frame.
  const box = table.getBoundingClientRect(), top = list.getBoundingClientRect().top, barHeight = $('.bar').offsetHeight
  attribute($('#axis'), 'style', `top:${barHeight}px`) // the bar has several lines on a phone
  if (lanes !== width) {
    width = lanes
    $('#over').style.width = width + 'px'
  }
  S.live = S.heard > 0 && t - S.heard < 3500
  frame()
  const height = narrow.matches ? 64 : 36
  if (height !== rowHeight) {
    rowHeight = height
    stirred = true
    for (const e of pool) e.$row = -1
    wake() // box was measured with the old height
  }
  if ((stirred || only) && t - sieved > 900) {
    sieved = t
    refilter()
  }
  $('#app').className = S.live || !S.heard ? '' : 'stale'
  const [sign, headline, why] = verdict()
  if ($('#v').textContent !== headline) $('#v').textContent = headline
  put($('#why'), why)
  attribute($('#mark'), 'class', sign)
  attribute($('#mark').firstChild, 'href', '#i-' + sign)
  put($('#conn'), `<span>${S.live ? 'Connected to ' + esc(S.self) : 'Not connected'}</span><span>Read-only</span>`)
  put($('#warnings'), S.warnings.map(w => `<li>${icon('warn', 'warn')}<span>${plain(w.text)}</span>`).join(''))
  put($('#ticks'), ticks())
  shards(t)
  members()
  rows(top)
  put($('#over'), over(box))
  if (!down) filters()
  if (!down) jobs()
  if (t - asked > 250 && S.leader && pool.some(e => e.lease?.owner && left(e.lease) === undefined)) look()
  if (t - slowly < 240 || down) return
  slowly = t
  if (selected || openJob || !routine || !$('#side').matches(':hover')) panel() // a fast list holds still under the pointer
  document.title = headline + ' · ' + (S.self || 'raftlease')
  attribute($('#icon'), 'href', 'data:image/svg+xml,' + encodeURIComponent(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 24 24">${SHAPE[sign]}</svg>`))
}

// ---- the server's stream: it resumes after the last message, and tries again for as long as it takes ----
let stream = null, last = '', pause = 500, again = 0

function connect() {
  clearTimeout(again)
  stream?.close()
  stream = new EventSource('stream?after=' + last)
  stream.onmessage = e => {
    pause = 500
    last = e.lastEventId
    take(JSON.parse(e.data))
  }
  stream.onerror = reconnect
}

function reconnect() {
  stream.close()
  clearTimeout(again)
  again = setTimeout(connect, pause * (.7 + Math.random() * .6))
  pause = min(pause * 2, 8e3)
}

// look asks how much time the leases on screen have left: renewals are no events.
function look() {
  const names = pool.filter(e => e.lease?.owner).map(e => e.lease.name)
  if (selected && !names.includes(selected)) names.push(selected)
  asked = performance.now()
  if (document.hidden || !S.live || !names.length) return
  fetch('left', { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify({ names }) })
    .then(r => r.ok ? r.json() : {}).then(m => m.left && take(m), () => {})
}

setInterval(look, 1000)
setInterval(() => { if (performance.now() - S.heard > 6e3 && stream.readyState === EventSource.OPEN) reconnect() }, 2e3)
addEventListener('online', connect)
connect()
wake()
