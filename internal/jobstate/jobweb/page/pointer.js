// ---- mouse, touch and keys on the axis ----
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

const AXIS_KEYS = {
  '+': () => zoom(.5), '-': () => zoom(2), ArrowLeft: () => pan(-.2), ArrowRight: () => pan(.2), 0: () => { V.end = 0; wake() },
}

$('#zoom').onclick = e => {
  const b = e.target.closest('button')
  if (!b) return
  if (+b.dataset.s) V.span = +b.dataset.s; else V.end = 0
  wake()
}

// The pointer on a lane shows the time, and what happened then; dragging moves in time.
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
    const t = T0 + x / width * V.span, row = e.target.closest('.row'), { i } = e.target.dataset, run = row?.runs?.[i]
    put(tip, run ? runStory(run) : t > now() ? 'in ' + longSpan(t - now()) : story(t, i, row))
    tip.style.left = min(innerWidth - tip.offsetWidth - 8, e.clientX + 12) + 'px'
    tip.style.top = min(innerHeight - tip.offsetHeight - 8, e.clientY + 16) + 'px'
  }
  wake()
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
