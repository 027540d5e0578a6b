// ---- mouse, touch and keys ----

const openPanel = () => ({ job: openJob })

function showAddress(param) {
  only = Object.hasOwn(JOB_FILTERS, param('only')) ? param('only') : ''
  dialog.close() // its question is about the panel that was open
  pick('', param('job'))
  if (!openJob) loadJobs()
}

// hideCoveredList keeps the focus out of the list while the panel covers it, as on a phone.
function hideCoveredList() {
  $('main').inert = !!openJob && phone.matches
}

// focusRow focuses the row of a job, or the first row if the list does not show that job.
function focusRow(job) {
  const buttons = jobRowButtons(), row = buttons.find(b => b.parentNode.dataset.job === job) || buttons[0]
  row?.focus()
}

// pick opens the panel of a job and gives it the focus, and closes it without a job. This page shows no leases.
function pick(_, job = '') {
  const before = openJob
  openJob = job
  offers = []
  if (job) loadJobs()
  for (const name of ['one', 'open']) $('#side').classList.toggle(name, !!job)
  $('#side').scrollTop = 0
  hideCoveredList()
  if (job) $('#side').focus({ preventScroll: true })
  else if (before) focusRow(before)
  wake()
  saveAddress()
}

$('#q').oninput = e => {
  query = e.target.value.trim()
  loadJobs()
  saveAddress()
}
$('#sets').onclick = e => {
  only = e.target.closest('button')?.dataset.k ?? only
  loadJobs()
  wake()
  saveAddress()
}
$('#side').onclick = e => {
  const offer = offers[e.target.dataset.offer]
  if (e.target.closest('#x')) pick('')
  else if (offer && e.detail < 2) ask(openJob, offer)
}

const jobRowButtons = () => [...document.querySelectorAll('#jobrows button')]

function moveFocus(step) {
  const buttons = jobRowButtons()
  buttons[max(0, buttons.indexOf(document.activeElement) + step)]?.focus()
}

function focusSearch() {
  if ($('main').inert) pick('')
  $('#q').focus()
}

const PANEL_KEYS = { '/': focusSearch, Escape: () => pick(''), ...AXIS_KEYS } // the browser scrolls the panel with the other keys
const LIST_KEYS = { ...PANEL_KEYS, ArrowDown: () => moveFocus(1), ArrowUp: () => moveFocus(-1) }
const SEARCH_KEYS = {
  ArrowDown: () => moveFocus(1), Enter: () => moveFocus(1),
  Escape: e => {
    e.target.value = ''
    e.target.oninput(e)
    e.target.blur()
  },
}
addEventListener('keydown', e => {
  const keys = e.target.id === 'q' ? SEARCH_KEYS : openJob && e.target.closest('#side') ? PANEL_KEYS : LIST_KEYS
  if (e.ctrlKey || e.metaKey || e.altKey || dialog.open || !Object.hasOwn(keys, e.key)) return
  e.preventDefault()
  keys[e.key](e)
})
