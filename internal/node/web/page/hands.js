// ---- mouse, touch and keys ----
let eventsAreOpen = false // a narrow window shows them only on request

const openPanel = () => ({ lease: selected, job: openJob, events: eventsAreOpen && 'open' })

function showAddress(param) {
  only = SETS.some(([set]) => set === param('only')) ? param('only') : ''
  refilter()
  pick(param('job') ? '' : param('lease'), param('job'), !!param('events'))
  if (!openJob) loadJobs()
}

// pick opens the panel of a lease, of a job or of the events, and closes it without any of them.
function pick(name, job = '', events = false) {
  const opens = !!(name || job || events)
  const losesFocus = panelIsOpen() && (focusIsInPanel() || document.activeElement === document.body)
  if (opens) rememberOpener(job)
  selected = name
  openJob = job
  eventsAreOpen = events
  if (job) loadJobs()
  side.classList.toggle('one', !!(name || job))
  side.classList.toggle('open', opens)
  disableCoveredPage()
  panel()
  side.scrollTop = 0
  if (opens) side.focus({ preventScroll: true })
  else if (losesFocus) returnFocus()
  wake()
  saveAddress()
}

$('#last').onclick = () => pick('', '', true)
list.onpointermove = () => { pointed = performance.now() }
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
  saveAddress()
}
$('#sets').onclick = e => {
  const b = e.target.closest('button')
  if (!b) return
  only = b.dataset.k
  loadJobs()
  refilter()
  wake()
  saveAddress()
}
side.onclick = e => {
  const event = e.target.closest('[data-n]'), job = event && jobOf(event.dataset.n)
  if (e.target.closest('#x')) pick('')
  else if (e.target.id === 'rt') { routine = e.target.checked; panel() }
  else if (e.target.dataset.lease) pick(e.target.dataset.lease)
  else if (job) pick('', job)
  else if (event) pick(event.dataset.n)
}

// coveredHeight is the height of the bar and the axis, where they stay at the top of the window.
const coveredHeight = () => getComputedStyle($('#axis')).position === 'sticky' ? $('.bar').offsetHeight + $('#axis').offsetHeight + 2 : 0

function go(number) {
  at = max(0, min(shown.length - 1, number))
  const top = list.getBoundingClientRect().top + at * rowHeight
  const above = top - coveredHeight(), below = top + rowHeight + $('#old').offsetHeight - innerHeight
  if (above < 0) scrollBy(0, above)
  else if (below > 0) scrollBy(0, below)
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
  '/': () => {
    if ($('main').inert) pick('')
    $('#q').focus()
  },
  ArrowDown: () => go(at + 1), ArrowUp: () => go(at - 1), Home: () => go(0), End: () => go(shown.length - 1),
  PageDown: () => go(at + 20), PageUp: () => go(at - 20), Enter: () => shown[at] && pick(shown[at].name),
  ...AXIS_KEYS,
}
addEventListener('keydown', e => {
  if (e.ctrlKey || e.metaKey || e.altKey) return
  const searching = e.target.id === 'q'
  if (e.key === 'Escape') {
    if (!panelIsOpen() && focusIsInPanel()) return focusFirstOf([list, $('#jobrows button')]) // a wide window always shows the events
    if (!searching) return pick('')
    e.target.value = ''
    e.target.oninput(e)
    e.target.blur() // the list may be hidden
    return list.focus()
  }
  if (focusIsInPanel() && scrollPanel(e)) return e.preventDefault()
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
  if (/Up|Down|Home|End/.test(e.key)) list.focus({ preventScroll: true })
  KEYS[e.key]()
})
