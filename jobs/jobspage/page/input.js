// ---- mouse, touch and keys ----

const openPanel = () => ({ job: openJob })

function showAddress(param) {
  only = Object.hasOwn(JOB_FILTERS, param('only')) ? param('only') : ''
  dialog.close() // its question is about the panel that was open
  pick('', param('job'))
  if (!openJob) loadJobs()
}

// pick opens the panel of a job, and closes it without one. This page shows no leases.
function pick(_, job = '') {
  const before = openJob
  openJob = job
  offers = []
  if (job) loadJobs()
  for (const name of ['one', 'open']) $('#side').classList.toggle(name, !!job)
  $('#side').scrollTop = 0
  if (!job) jobRowButtons().find(b => b.parentNode.dataset.job === before)?.focus({ preventScroll: true })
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

const KEYS = { '/': () => $('#q').focus(), ArrowDown: () => moveFocus(1), ArrowUp: () => moveFocus(-1), Escape: () => pick(''), ...AXIS_KEYS }
const SEARCH_KEYS = {
  ArrowDown: () => moveFocus(1), Enter: () => moveFocus(1),
  Escape: e => {
    e.target.value = ''
    e.target.oninput(e)
    e.target.blur()
  },
}
addEventListener('keydown', e => {
  if (e.key === 'Tab' && !e.shiftKey && e.target.closest('.sel')) { // the panel comes next, and not 99 other rows
    e.preventDefault()
    return $('#x')?.focus()
  }
  const keys = e.target.id === 'q' ? SEARCH_KEYS : KEYS
  if (e.ctrlKey || e.metaKey || e.altKey || dialog.open || !Object.hasOwn(keys, e.key)) return
  e.preventDefault()
  keys[e.key](e)
})
