// ---- drawing ----
let slowly = 0, sieved = -1e9, asked = 0
let pointed = -1e9 // when the pointer last moved over the list, whose rows keep their places while the reader aims
let wasCurrent = false // leasesAreCurrent at the last frame

function draw() {
  const t = performance.now()
  S.live = S.heard > 0 && t - S.heard < 3500
  if (wasCurrent !== leasesAreCurrent()) stirred = true
  wasCurrent = leasesAreCurrent()
  // Read first, then write: one layout a frame.
  frame()
  measureColumns(pool[0])
  const box = table.getBoundingClientRect(), top = list.getBoundingClientRect().top
  const height = round(parseFloat(getComputedStyle(list).lineHeight) * (stacked ? 4.2 : 1.8)) // rows grow with the reader's text
  if (height !== rowHeight) {
    rowHeight = height
    list.style.setProperty('--rh', height + 'px')
    stirred = true
    for (const e of pool) e.$row = -1
    wake() // box was measured with the old height
  }
  if ((stirred || only) && t - sieved > 900 && t - pointed > 1500) {
    sieved = t
    refilter()
  }
  const [sign, headline, why] = verdict()
  drawHeader(sign, headline, why)
  put($('#conn'), `<span>${S.live ? 'Connected to ' + plain(S.self) : 'Not connected'}</span><span>Read-only</span>`)
  drawWarnings(S.warnings)
  put($('#ticks'), ticks())
  shards(t)
  members()
  rows(top)
  put($('#over'), over(box))
  if (!down) filters()
  if (!down) jobSection()
  if (t - asked > 250 && S.leader && pool.some(e => e.lease?.owner && left(e.lease) === undefined)) look()
  if (t - slowly < 240 || down) return
  slowly = t
  if (selected || openJob || !routine || !side.matches(':hover')) panel() // a fast list holds still under the pointer
  drawLatestEvent()
  drawTab(sign, headline + ' · ' + (S.self || 'raftlease'))
}

// ---- the server's stream: it resumes after the last message, and tries again for as long as it takes ----
let stream = null, last = '', pause = 500, again = 0, connected = 0

function connect() {
  clearTimeout(again)
  stream?.close()
  connected = performance.now()
  stream = new EventSource('stream?after=' + last)
  stream.onmessage = e => {
    pause = 500
    if (!S.live || S.heard < connected) jobsDue = Infinity // polls have failed because the node was away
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
  fetch(endpoint('left'), { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify({ names }) })
    .then(r => r.ok ? r.json() : {}).then(m => m.left && take(m), () => {})
}

setInterval(look, 1000)
// The first message lists all leases, so it gets more time than the 10 s in which the server must write it.
const isSilent = () => S.heard > connected ? performance.now() - S.heard > 6e3 : performance.now() - connected > 15e3
setInterval(() => { if (isSilent() && stream.readyState !== EventSource.CLOSED) reconnect() }, 2e3)
addEventListener('online', connect)
// A hidden page does not draw, so its tab must not go on saying that all is well.
document.addEventListener('visibilitychange', () => { if (document.hidden) drawTab('none', S.self || 'raftlease') })
connect()
loadAddress()
loadQueues()
