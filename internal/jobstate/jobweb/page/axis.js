// ---- one axis of time for all rows ----
const V = { span: 3e5, end: 0 } // what is shown; end 0 follows the present
const AHEAD = .07 // the part of the axis behind now
const STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14400, 21600, 43200, 86400, 172800, 345600].map(s => s * 1e3)
const DAY = 864e5
let width = 0, T0 = 0, T1 = 1
const X = t => (t - T0) / (T1 - T0) * width

const phone = matchMedia('(max-width:720px)'), zoomedPhone = matchMedia('(max-width:300px)')
let stacked = false // the cells of a row stand below each other
let textScale = 1 // how much the reader has enlarged the text

// fitLayout chooses between columns and stacked rows. A reader's minimum font size enlarges the text but not the columns, and
// no media query tells about it.
function fitLayout() {
  const root = document.documentElement
  textScale = round(parseFloat(getComputedStyle(root).lineHeight)) / 20
  const isLarge = textScale > 1
  stacked = isLarge || phone.matches
  root.classList.toggle('cramped', isLarge || zoomedPhone.matches)
  root.classList.toggle('stacked', stacked)
}

// frame fits the axis to the present and to the layout. It reads the layout, so it comes before the writes of a frame.
function frame() {
  fitLayout()
  const lanes = $('#ticks').clientWidth
  $('#axis').style.top = $('.bar').offsetHeight + 'px' // the bar has several lines on a phone
  if (lanes !== width) {
    width = lanes
    $('#over').style.width = width + 'px'
  }
  T1 = V.end || now() + V.span * AHEAD
  T0 = T1 - V.span
}

function zoom(factor, x = 1 - AHEAD) {
  const s = min(longestSpan(), max(2e4, V.span * factor))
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
  const step = STEPS.find(s => X(T0 + s) > 76 * textScale) || STEPS.at(-1), n = X(now())
  const shift = step < DAY ? 0 : new Date(T1).getTimezoneOffset() * 6e4 // a date stands at its local midnight
  let html = ''
  for (let t = ceil((T0 - shift) / step) * step + shift; t < T1; t += step) {
    const x = X(t), label = step < DAY ? clock(t).slice(0, step < 6e4 ? 8 : 5) : monthAndDay(t + DAY / 2)
    if (min(x, width - x) > 28 * textScale && abs(x - n) > 52 * textScale) html += `<span class=tick data-style="left:${x | 0}px">${label}</span>`
  }
  return n < width ? html + `<span class=tick data-style="left:${min(n, width - 16 * textScale) | 0}px"><b>now</b></span>` : html
}

// bar is a part of a lane from x a to x b; "" where that is out of sight.
function bar(kind, a, b, text = '', data = '') {
  a = max(-4, round(a))
  b = min(width + 4, round(b))
  return b < 0 || a > width || b <= a ? '' : `<i class="${kind}" data-style="left:${a}px;width:${b - a}px"${data}>${text}</i>`
}

// presentMarks returns the lines across all rows that mark the present, the time without data, and the pointer.
function presentMarks() {
  const n = now(), k = known()
  return [k < n ? bar('dim', X(k), X(n)) : '', bar('now', X(n), X(n) + 1) + (hair >= 0 ? bar('hair', hair, hair + 1) : '')]
}

// zoomButtons draws a button for each [span, label].
function zoomButtons(spans) {
  put($('#zoom'), (V.end ? '<button data-s=0><b>Back to now</b></button>' : '') +
    spans.map(([s, name]) => `<button data-s=${s} aria-pressed=${V.span === s}>${name}</button>`).join(''))
}
