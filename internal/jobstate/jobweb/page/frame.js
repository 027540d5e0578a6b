// ---- drawing: one frame for any number of reasons, then again when time moves by a pixel ----
const SHAPE = {
  ok: '<circle cx="12" cy="12" r="11" fill="#0b8a7c"/>', warn: '<path d="M12 1l12 22H0z" fill="#e79a0c"/>',
  bad: '<path d="M1 1h22v22H1z" fill="#cf3a12"/>', none: '<circle cx="12" cy="12" r="9" fill="none" stroke="#888" stroke-width="4"/>',
}
let frameDue = 0, timer = 0

// now is the server's time of day, and known is the time up to which the page has data.
const now = () => performance.now() + S.offset
const known = () => S.live ? now() : S.heard + S.offset

function wake() {
  frameDue ||= requestAnimationFrame(() => {
    frameDue = 0
    draw()
    clearTimeout(timer)
    timer = setTimeout(wake, min(1000, max(50, V.span / width)))
  })
}

// drawHeader also draws the notice about old data, which stays in view when the header has scrolled away or a panel covers it.
function drawHeader(sign, headline, why) {
  const isOld = S.heard > 0 && (!S.live || (jobList.total > 0 && !jobsAreCurrent()))
  $('#app').className = !isOld ? '' : S.live ? 'stale-jobs' : 'stale'
  put($('#old'), isOld ? `${plain(headline)}. What you see may be out of date.` : '')
  put($('#v'), plain(headline))
  put($('#why'), why)
  attribute($('#mark'), 'class', sign)
  attribute($('#mark').firstChild, 'href', '#i-' + sign)
}

const drawWarnings = warnings => put($('#warnings'), warnings.map(w => `<li>${icon('warn', 'warn')}<span>${plain(w.text)}</span>`).join(''))

function drawTab(sign, title) {
  document.title = visible(title)
  attribute($('#icon'), 'href', 'data:image/svg+xml,' + encodeURIComponent(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 24 24">${SHAPE[sign]}</svg>`))
}
