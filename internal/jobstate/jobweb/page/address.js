// ---- the address, whose fragment has the search, the filter and the open panel, such as #q=mail&job=mail/digest ----
// Each page defines openPanel, which returns the parameters of its panel, and showAddress, which applies all of them.
const PANELS = ['job', 'lease', 'events']
const addressParams = () => new URLSearchParams(location.hash.slice(1))
const hasPanel = params => PANELS.some(key => params.has(key))

// saveAddress makes a step in the browser's history only when a panel opens or closes, so that Back closes it.
function saveAddress() {
  const params = new URLSearchParams(Object.entries({ q: query, only, ...openPanel() }).filter(([, value]) => value))
  const fragment = String(params).replaceAll('%2F', '/'), isStep = hasPanel(params) !== hasPanel(addressParams())
  if (fragment !== location.hash.slice(1)) history[isStep ? 'pushState' : 'replaceState'](null, '', '#' + fragment)
}

function loadAddress() {
  const params = addressParams()
  query = $('#q').value = (params.get('q') || '').trim()
  showAddress(key => params.get(key) || '')
}
addEventListener('popstate', loadAddress)
