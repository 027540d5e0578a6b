// ---- the panel: what happened, or one lease ----
const SIGN = { // icon, colour
  leader: ['leader', 'none'], lost: ['lost', 'bad'], back: ['back', 'none'], expired: ['expired', 'warn'],
  'handed over': ['over', 'none'], broken: ['broken', 'bad'], released: ['plain', 'none'], granted: ['plain', 'none'],
  succeeded: ['done', 'ok'], failed: ['lost', 'bad'], interrupted: ['paused', 'warn'], canceled: ['paused', 'warn'],
}
const DOES = { leader: 'became leader', lost: 'went down', back: 'is back up' }
const LISTED_EVENTS = 80, LISTED_HOLDERS = 40, LISTED_PARTS = 40, LISTED_MATCHES = 5
let routine = false // routine is shown, too

function happened(e) {
  const sign = icon(...SIGN[e.kind]), time = `<time>${clock(e.at)}</time>`
  if (!e.name) {
    const more = e.kind === 'leader' ? `term ${e.term}${e.gap ? `, after ${(e.gap / 1e3).toFixed(1)} s without a leader` : ''}` : ''
    return `<li class=ev>${sign}<span><b>${plain(e.id)}</b> ${DOES[e.kind]}</span>${time}${more && `<p>${more}</p>`}</li>`
  }
  const name = e.from && e.to && ownerName(e.from) === ownerName(e.to) ? plain : owner => plain(ownerName(owner))
  const who = !e.from ? 'to ' + name(e.to) : name(e.from) + (e.to ? ' → ' + name(e.to) : e.outcome ? '' : ' → no holder')
  return `<li class=ev data-n="${esc(e.name)}">${sign}<button id=e${e.number}><b>${plain(e.name)}</b></button>${time}<p>${e.kind}, ${who}</p></li>`
}

// byTime returns events with the latest first. They arrive in another order: a missing member is
// reported seconds after it fell silent.
const byTime = all => S.feed.filter(e => all || !ROUTINE[e.kind]).sort((a, b) => a.at - b.at).reverse()

function panel() {
  const l = S.leases.get(selected), focused = focusIsInPanel() && document.activeElement.id
  put(side, l ? oneLease(l) : selected ? unknownLease() : openJob ? jobPanel() : events())
  if (focused) document.getElementById(focused)?.focus({ preventScroll: true }) // a new event moves the others down
  if (l) countdown(l); else drawRunTime()
}

// drawLatestEvent fills the bar that stands for the events in a narrow window.
function drawLatestEvent() {
  const last = byTime(false)[0]
  put($('#last'), last ? `${icon(...SIGN[last.kind])}<span><b>${plain(last.name || last.id)}</b> ${last.name ? last.kind : DOES[last.kind]}</span>` +
    `<time>${span(now() - last.at)} ago</time>` : 'Events')
}

// omitted says how many entries a list leaves out. The node drops old events too, and does not count them.
function omitted(n, noun) {
  const nodeHasDropped = S.full > S.began
  return n > 0 ? `<li class=m>and ${nodeHasDropped ? 'at least ' : ''}${plural(n, 'earlier ' + noun)}` : ''
}

function events() {
  const all = byTime(routine), some = all.slice(0, LISTED_EVENTS).map(happened)
  const more = omitted(all.length - some.length + S.dropped[routine ? 'all' : 'notable'], 'event')
  return `<div class=top><h2>Events</h2><label class=m><input type=checkbox id=rt ${routine ? 'checked' : ''}> Show routine events</label>${closeButton}</div>` +
    `<ol>${some.join('') + more || (S.heard ? `<li class=m>No ${routine ? '' : 'notable '}events since ${clock(S.began)}.</li>` : '')}</ol>`
}

// An address can name a lease that the page has forgotten, or a name that is held only in parts.
function unknownLease() {
  const parts = leasesAreCurrent() && partsOf(selected)
  if (parts) return panelTop(selected) + heldInParts(parts)
  const notice = leasesAreCurrent() ? 'This lease is free, and has had no recent holder.' : 'The holder of this lease is unknown.'
  return panelTop(selected) + (S.heard ? `<p class=notice>${notice}</p>` : '')
}

function oneLease(l) {
  if (!leasesAreCurrent()) {
    const last = l.owner && `<h3>Last known grant</h3><dl><dt>Holder<dd>${ownerText(l.owner)}<dt>Token<dd>${l.token}<dt>TTL<dd>${span(l.ttl)}</dl>`
    return `${panelTop(l.name)}<p class=big>Holder unknown</p>${last}<h3>Waiters</h3><p class=m>Unknown.</p>${previousHolders(l)}`
  }
  const wanted = l.want ? `<dt>Handover<dd>requested to ${ownerText(l.want)}` : ''
  const held = `<p class=big id=cd></p><dl><dt>Holder<dd>${ownerText(l.owner)}<dt>Token<dd>${l.token}` +
    `<dt>Since<dd>${l.since ? clock(l.a) : clock(S.began) + ' or earlier'}<dt>TTL<dd>${span(l.ttl)}${wanted}</dl>`
  const parts = partsOf(l.name)
  if (parts && !l.owner) return panelTop(l.name) + heldInParts(parts) + previousHolders(l)
  return panelTop(l.name) + (l.owner ? held : `<p class=big>${S.orphan.has(l.name) ? 'No holder' : 'Free'}</p>`) +
    waiterList(l) + (parts ? partList(parts) : '') + previousHolders(l) + handoverAdvice(l)
}

// partsOf returns the held permits of a semaphore, or the held shards of a job. It returns undefined if there are none.
function partsOf(name) {
  const prefix = name + '/', held = S.order.filter(l => l.owner && l.name.startsWith(prefix))
  const permits = held.filter(l => semaphoreOf(l.name) === name), shards = held.filter(l => l.name.startsWith(prefix + 'shard/'))
  if (permits.length) return { name, noun: 'permit', leases: permits }
  if (shards.length) return { name, noun: 'shard', leases: shards }
}

function heldInParts(parts) {
  const first = S.leases.get(parts.name + '/slot/1')
  const waiters = parts.noun === 'permit' ? waiterList(first?.isPool ? first : newLease(parts.name)) : ''
  return `<p class=big>${plural(parts.leases.length, parts.noun)} held</p>${partList(parts)}${waiters}`
}

const byNumber = new Intl.Collator('en', { numeric: true }).compare

function partList({ name, noun, leases }) {
  const items = leases.toSorted((a, b) => byNumber(a.name, b.name)).slice(0, LISTED_PARTS).map(l =>
    `<dt><button class=link data-lease="${esc(l.name)}">${plain(l.name.slice(name.length + 1))}</button><dd>${ownerText(l.owner)}`)
  const more = leases.length > items.length ? `<p class=m>and ${count(leases.length - items.length)} more</p>` : ''
  return `<h3>Holders of its ${noun}s</h3><dl>${items.join('')}</dl>${more}`
}

function waiterList(l) {
  const { owners, total } = queueOf(l), command = commandLine('waiters', {}, l.name)
  if (!total) return '<h3>Waiters</h3><p class=m>No waiters.</p>'
  const items = owners.map((w, i) => `<li class=wl><span class=m>${i + 1}</span><span>${ownerText(w)}</span>`).join('')
  const more = total > owners.length ? `<p class=m>and ${count(total - owners.length)} more${command && '. For a longer list, run this on a member:'}</p>${command}` : ''
  const note = poolOf(l) ? '<p class=m>These callers wait for any permit of the semaphore. Each process sends only its first few callers to ' +
    'the leader, and its other callers are not counted.</p>' : ''
  return `<h3>Waiters (${count(total)})</h3>${note}${foundWaiterList(l)}<ol>${items}</ol>${more}`
}

// foundWaiterList names the waiters that the search has found. They may be too far back for the list of waiters.
function foundWaiterList(l) {
  const found = foundWaiters(l), more = found.length - LISTED_MATCHES
  const items = found.slice(0, LISTED_MATCHES).map(w => `${bold(plain(w.owner))} at place ${count(w.place)}`)
  return found.length ? `<p class=notice>The search finds ${items.join(', ')}${more > 0 ? `, and ${count(more)} more` : ''}.</p>` : ''
}

function previousHolders(l) {
  const past = l.past ?? [], items = past.slice(-LISTED_HOLDERS).reverse().map(h => `<li class=ev>${icon(...SIGN[h.kind])}` +
    `<b>${plain(ownerName(h.owner))}</b><time>${clock(h.b)}</time><p>token ${h.token}, ${h.kind} after ${span(h.b - h.a)}</p>`)
  const none = leasesAreCurrent() ? `No change of holder since ${clock(max(l.a, S.began))}.` : 'None is known.'
  return `<h3>Previous holders</h3><ol>${items.join('') || '<li class=m>' + none}${omitted(past.length - items.length + l.forgotten, 'holder')}</ol>`
}

// handoverAdvice suggests only a handover that the leader accepts: to a waiter, and not to one that waits for any permit.
function handoverAdvice(l) {
  const mayBePool = isFirstPermit(l) && l.isPool !== false
  if (!l.owner || !l.line.length || mayBePool) return ''
  const command = commandLine('handover', { to: nextOwner(l) }, l.name)
  return `<h3>Hand over this lease</h3><p class=m>A handover asks the holder to stop, and the waiter gets the lease only when the holder ` +
    `releases it. A program under "raftlease run" gets SIGTERM.</p><p class=m>This page is read-only. Call Node.Handover in Go${command ? ', or run this on a member:' : '.'}</p>${command}`
}

// countdown writes what changes each second by itself, so that text in the panel can be
// selected.
function countdown(l) {
  const e = $('#cd'), t = left(l)
  if (!e) return
  put(e, t === undefined ? 'Time left unknown' : span(max(0, t)) + ' left')
  e.className = 'big' + (S.silent.has(l.name) ? ' warn' : '')
}
