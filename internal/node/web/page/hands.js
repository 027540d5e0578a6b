// ---- mouse, touch and keys ----
const tip = $('#tip'), table = $('#table')
let down = false // a button is pressed: what it is on is not written anew
let hair = -1 // where the pointer is on the axis
let drag = null, dragged = false

addEventListener('pointerdown', () => { down = true }, true)
for (const end of ['pointerup', 'pointercancel']) {
  addEventListener(end, () => { drag = null; setTimeout(() => { down = false; wake() }) }, true)
}
addEventListener('scroll', wake, { passive: true })
addEventListener('resize', wake)

const showPanel = yes => $('#side').classList.toggle('open', yes)

// pick opens the panel of a lease or of a job, and closes it without either.
function pick(name, job = '') {
  selected = name
  openJob = job
  if (job) loadJobs()
  $('#side').classList.toggle('one', !!(name || job))
  showPanel(!!(name || job))
  $('#side').scrollTop = 0
  panel()
  wake()
}

$('#last').onclick = () => { pick(''); showPanel(true); $('#x').focus() }
list.onclick = e => {
  const r = e.target.closest('.row')
  if (!r) return
  at = r.$row
  pick(r.lease.name)
}
$('#q').oninput = e => {
  const q = e.target.value.trim(), narrower = query && q.startsWith(query)
  query = q
  at = -1
  refilter(narrower)
  if (jobList.total) loadJobs()
  const above = (jobList.total ? $('#jobs') : list).getBoundingClientRect().top - 88
  if (above < 0) scrollBy(0, above)
  wake()
}
$('#sets').onclick = e => {
  const b = e.target.closest('button')
  if (!b) return
  only = b.dataset.k
  refilter()
  wake()
}
$('#zoom').onclick = e => {
  const b = e.target.closest('button')
  if (!b) return
  if (+b.dataset.s) V.span = +b.dataset.s; else V.end = 0
  wake()
}
$('#side').onclick = e => {
  const event = e.target.closest('[data-n]'), job = event && jobOf(event.dataset.n)
  if (e.target.closest('#x')) { pick(''); list.focus({ preventScroll: true }) }
  else if (e.target.id === 'rt') { routine = e.target.checked; panel() }
  else if (e.target.dataset.lease) pick(e.target.dataset.lease)
  else if (job) pick('', job)
  else if (event) pick(event.dataset.n)
}

function go(number) {
  at = max(0, min(shown.length - 1, number))
  const top = list.getBoundingClientRect().top + at * rowHeight
  if (top < 82) scrollBy(0, top - 82)
  else if (top + rowHeight > innerHeight) scrollBy(0, top + rowHeight - innerHeight)
  attribute(list, 'aria-activedescendant', 'r' + at)
  wake()
}

// goToJob moves the focus from an element to the next or previous job. It returns false where the leases come next.
function goToJob(from, step) {
  const buttons = [...document.querySelectorAll('#jobrows button')]
  const to = from === list ? (step < 0 && at <= 0 ? buttons.at(-1) : null) : buttons[max(0, buttons.indexOf(from) + step)]
  if (!to) return false
  at = -1
  to.focus()
  return true
}

const KEYS = {
  '/': () => $('#q').focus(),
  ArrowDown: () => go(at + 1), ArrowUp: () => go(at - 1), Home: () => go(0), End: () => go(shown.length - 1),
  PageDown: () => go(at + 20), PageUp: () => go(at - 20), Enter: () => shown[at] && pick(shown[at].name),
  '+': () => zoom(.5), '-': () => zoom(2), ArrowLeft: () => pan(-.2), ArrowRight: () => pan(.2), 0: () => { V.end = 0; wake() },
}
addEventListener('keydown', e => {
  if (e.ctrlKey || e.metaKey || e.altKey) return
  const searching = e.target.id === 'q'
  if (e.key === 'Escape') {
    if (!searching) return pick('')
    e.target.value = ''
    e.target.oninput(e)
    e.target.blur() // the list may be hidden
    return list.focus()
  }
  const step = { ArrowDown: 1, ArrowUp: searching ? 0 : -1, Enter: searching ? 1 : 0 }[e.key]
  if (step && goToJob(e.target, step)) return e.preventDefault()
  if (searching) {
    if (e.key !== 'ArrowDown' && e.key !== 'Enter') return
    e.preventDefault()
    list.focus()
    return go(0)
  }
  if (!Object.hasOwn(KEYS, e.key) || e.key === 'Enter' && e.target !== list || !shown.length && /Home|End|Page/.test(e.key)) return
  e.preventDefault()
  if (/^Arrow|Home|End/.test(e.key)) list.focus({ preventScroll: true })
  KEYS[e.key]()
})

// The pointer on a lane shows the time, and who held the lease then; dragging moves in time.
function point(e) {
  const box = $('#ticks').getBoundingClientRect(), x = e.clientX - box.left
  if (drag) {
    const moved = e.clientX - drag.x
    dragged ||= abs(moved) > 4
    if (dragged) V.end = drag.end - moved / width * V.span
    if (V.end >= now() + V.span * AHEAD) V.end = 0
  }
  hair = e.target.closest?.('.lane') && x >= 0 && x <= width && e.pointerType === 'mouse' ? x : -1
  tip.hidden = hair < 0
  if (hair >= 0) {
    put(tip, story(T0 + x / width * V.span, e.target.dataset.i, e.target.closest('.row')))
    tip.style.left = min(innerWidth - tip.offsetWidth - 8, e.clientX + 12) + 'px'
    tip.style.top = min(innerHeight - tip.offsetHeight - 8, e.clientY + 16) + 'px'
  }
  wake()
}

function story(t, i, row) {
  const l = row?.lease, run = row?.runs?.[i]
  if (run) return runStory(run)
  if (t > now()) return 'in ' + span(t - now())
  const h = !i || !l ? null : i < 0 ? l : l.past?.[i]
  if (!h) return clock(t) + (l && t < recordedSince() ? ', not recorded' : '')
  return `${clock(t)}<br><b>${esc(holder(h.owner))}</b>, token ${h.token}<br>${clock(h.a)} to ${h.b ? clock(h.b) + ', ' + h.kind : 'now'}` +
    (h.kind === 'expired' ? `<br>not renewed for the last ${span(h.ttl)}` : '')
}

table.onpointermove = point
table.onpointerleave = () => { hair = -1; tip.hidden = true; wake() }
table.onpointerdown = e => {
  dragged = false
  if (e.target.closest('.lane')) drag = { x: e.clientX, end: V.end || now() + V.span * AHEAD }
}
table.addEventListener('click', e => { if (dragged) { e.stopPropagation(); dragged = false } }, true)
table.addEventListener('wheel', e => {
  if (!e.target.closest('.lane')) return
  if (e.ctrlKey || e.metaKey) {
    e.preventDefault()
    zoom(Math.exp(e.deltaY / 200), (e.clientX - $('#ticks').getBoundingClientRect().left) / width)
  } else if (abs(e.deltaX) > abs(e.deltaY)) {
    e.preventDefault()
    pan(e.deltaX / width)
  }
}, { passive: false })
