// ---- one axis of time for members and leases ----
const V = { span: 3e5, end: 0 } // what is shown; end 0 follows the present
const AHEAD = .07 // the part of the axis behind now
const STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14400, 21600, 43200].map(s => s * 1e3)
const DAY = 864e5 // only the runs of jobs are kept for longer than an hour
let width = 0, T0 = 0, T1 = 1
const X = t => (t - T0) / (T1 - T0) * width

function frame() {
  T1 = V.end || now() + V.span * AHEAD
  T0 = T1 - V.span
}

function zoom(factor, x = 1 - AHEAD) {
  const s = min(jobList.total ? DAY : 36e5, max(2e4, V.span * factor))
  if (V.end) {
    const t = T0 + x * V.span
    V.end = t + (1 - x) * s
  }
  V.span = s
  wake()
}

function pan(part) {
  const latest = now() + V.span * AHEAD
  V.end = (V.end || latest) + part * V.span
  if (V.end >= latest) V.end = 0
  wake()
}

function ticks() {
  const step = STEPS.find(s => X(T0 + s) > 76) || DAY, n = X(now())
  let html = ''
  for (let t = ceil(T0 / step) * step; t < T1; t += step) {
    const x = X(t)
    if (x > 24 && x < width - 24 && abs(x - n) > 44) html += `<span class=tick style="left:${x | 0}px">${clock(t).slice(0, step < 6e4 ? 8 : 5)}</span>`
  }
  return n < width ? html + `<span class=tick style="left:${min(n, width - 16) | 0}px"><b>now</b></span>` : html
}

// bar is a part of a lane from x a to x b; "" where that is out of sight.
function bar(kind, a, b, text = '', data = '') {
  a = max(-4, round(a))
  b = min(width + 4, round(b))
  return b < 0 || a > width || b <= a ? '' : `<i class="${kind}" style="left:${a}px;width:${b - a}px"${data}>${text}</i>`
}

const MARKS = { broken: 's bad-end', succeeded: 'r-ok', failed: 'r-bad', interrupted: 'r-warn', canceled: 'r-warn' }

// recordedSince is the start of the complete history of the leases.
const recordedSince = () => max(S.full, now() - 36e5)

// lane shows who held a lease. Its bars end where knowledge ends.
function lane(l) {
  const n = known()
  let html = bar('u', -4, X(recordedSince())), last = -9
  l.past?.forEach((h, i) => {
    const a = X(h.a), b = X(h.b)
    if (b < 0 || a > width || b - last < 1.5 && ROUTINE[h.kind]) return
    last = b
    const quiet = h.kind === 'expired' ? X(h.b - h.ttl) : b, data = ` data-i=${i}`
    html += bar(MARKS[h.kind] || 's', a, max(a + 2, min(quiet, b)) - 1, quiet - a > 44 ? esc(holder(h.owner)) : '', data)
    if (quiet < b) html += bar('q', max(quiet, a), b - 1, '', data)
  })
  if (!l.owner) return html
  const time = left(l), end = time === undefined ? n : min(n, max(l.until, l.a))
  const from = S.silent.has(l.name) ? max(l.a, min(end, l.until - l.ttl)) : end
  html += bar(l.since ? 's' : 's o', X(l.a), X(from), '', ' data-i=-1')
  if (from < end) html += bar('q', X(from), X(end), '', ' data-i=-1')
  return time > 0 ? html + bar('f', X(n), X(l.until)) : html
}

function memberLane(m) {
  const n = known()
  let html = (S.began > T0 ? bar('u', -4, X(S.began)) : '') + bar('F', X(S.began), X(n))
  for (const d of S.down[m.id] || []) html += bar('D', X(d.a), max(X(d.a) + 3, X(d.b || n)))
  for (const s of S.leaders) if (s.id === m.id) {
    html += bar('L', X(s.a), X(s.b || n) - 1, X(s.b || n) - X(max(s.a, T0)) > 60 ? 'term ' + s.term : '')
  }
  return html
}

// over draws the lines that cross all rows: now, changes of leader, the time without one.
// They are three screens high, not as high as the list.
function over(box) {
  const screen = innerHeight, y = max(32, (floor(-box.top / screen) - 1) * screen), style = $('#over').style
  const height = max(0, min(box.height - y, 3 * screen)) + 'px'
  if (style.top !== y + 'px') style.top = y + 'px'
  if (style.height !== height) style.height = height
  const n = now(), k = known()
  let html = k < n ? bar('dim', X(k), X(n)) : ''
  S.leaders.forEach((s, i) => {
    const before = S.leaders[i - 1]
    if (before) html += bar('gap', min(X(before.b), X(s.a) - 3), X(s.a)) + bar('cut', X(s.a), X(s.a) + 1)
  })
  const last = S.leaders[S.leaders.length - 1]
  if (last?.b) html += bar('gap', min(X(last.b), X(k) - 3), X(k))
  return html + bar('now', X(n), X(n) + 1) + (hair >= 0 ? bar('hair', hair, hair + 1) : '')
}
