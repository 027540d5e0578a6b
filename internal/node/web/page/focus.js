// ---- the focus, which moves into the panel when that opens, and back when it closes ----
const side = $('#side')
let opener = {} // the ID of the element from which the panel was opened, or the job of that row

const panelIsOpen = () => side.classList.contains('open')
const focusIsInPanel = () => side.contains(document.activeElement)

// Controls that the panel covers must not take the focus.
const disableCoveredPage = () => { $('main').inert = panelIsOpen() && phone.matches }
phone.addEventListener('change', disableCoveredPage)

// rememberOpener keeps the first opener while the reader goes from one panel to the next.
function rememberOpener(job) {
  if (!panelIsOpen() || !focusIsInPanel()) opener = { id: document.activeElement.id, job }
}

// returnFocus tries the opener first. It may be gone or hidden by now.
function returnFocus() {
  const jobButton = [...document.querySelectorAll('#jobrows button')].find(b => b.parentNode.dataset.job === opener.job)
  const byId = document.getElementById(opener.id), fromEvents = byId && side.contains(byId)
  focusFirstOf([fromEvents ? byId : jobButton, byId, list, $('#jobrows button')])
}

// focusFirstOf focuses the first of the elements that exists and is shown.
function focusFirstOf(elements) {
  for (const e of elements) {
    e?.focus({ preventScroll: !side.contains(e) })
    if (e === document.activeElement) return
  }
}

// scrollPanel scrolls for a key, and reports whether the key is one that scrolls. The browser would scroll the list instead
// if the panel is too short to scroll.
function scrollPanel(e) {
  const line = 40, page = side.clientHeight - 2 * line, all = side.scrollHeight
  const space = e.target === side ? (e.shiftKey ? -page : page) : 0
  const distance = { ArrowDown: line, ArrowUp: -line, PageDown: page, PageUp: -page, End: all, Home: -all, ' ': space }[e.key]
  if (distance) side.scrollBy(0, distance)
  return !!distance
}
