// ---- the panel: what happened, or one lease ----
const SIGN = { // icon, colour
  leader: ['leader', 'none'], lost: ['lost', 'bad'], back: ['back', 'none'], expired: ['expired', 'warn'],
  'handed over': ['over', 'none'], broken: ['broken', 'bad'], released: ['plain', 'none'], granted: ['plain', 'none'],
  succeeded: ['done', 'ok'], failed: ['lost', 'bad'], interrupted: ['paused', 'warn'], canceled: ['paused', 'warn'],
}
const DOES = { leader: 'became leader', lost: 'went down', back: 'is back up' }
let routine = false // routine is shown, too

function happened(e) {
  const sign = icon(...SIGN[e.kind]), time = `<time>${clock(e.at)}</time>`
  if (!e.name) {
    const more = e.kind === 'leader' ? `term ${e.term}${e.gap ? `, after ${(e.gap / 1e3).toFixed(1)} s without a leader` : ''}` : ''
    return `<li class=ev>${sign}<span><b>${plain(e.id)}</b> ${DOES[e.kind]}</span>${time}${more && `<p>${more}</p>`}</li>`
  }
  const name = e.from && e.to && holder(e.from) === holder(e.to) ? plain : owner => plain(holder(owner))
  const who = !e.from ? 'to ' + name(e.to) : name(e.from) + (e.to ? ' → ' + name(e.to) : e.outcome ? '' : ' → no holder')
  return `<li class=ev data-n="${esc(e.name)}">${sign}<b>${plain(e.name)}</b>${time}<p>${e.kind}, ${who}</p></li>`
}

// byTime returns events with the latest first. They arrive in another order: a missing member is
// reported seconds after it fell silent.
const byTime = all => S.feed.filter(e => all || !ROUTINE[e.kind]).sort((a, b) => a.at - b.at).reverse()

function panel() {
  const l = S.leases.get(selected)
  put($('#side'), l ? oneLease(l) : selected ? unknownLease() : openJob ? jobPanel() : events())
  if (l) return countdown(l)
  drawRunTime()
  const last = byTime(false)[0]
  put($('#last'), last ? `${icon(...SIGN[last.kind])}<span><b>${plain(last.name || last.id)}</b> ${last.name ? last.kind : DOES[last.kind]}</span>` +
    `<time>${span(now() - last.at)} ago</time>` : 'Events')
}

function events() {
  const some = byTime(routine).slice(0, 80).map(happened)
  return `<div class=top><h2>Events</h2><label class=m><input type=checkbox id=rt ${routine ? 'checked' : ''}> Show routine events</label>${closeButton}</div>` +
    `<ol>${some.join('') || (S.heard ? `<li class=m>No ${routine ? '' : 'notable '}events since ${clock(S.began)}.</li>` : '')}</ol>`
}

// An address can name a lease that the page has forgotten.
const unknownLease = () => panelTop(selected) + (S.heard ? '<p class=notice>This lease is free, and has had no recent holder.</p>' : '')

function oneLease(l) {
  const wanted = l.want ? `<dt>Handover<dd>requested to ${plain(holder(l.want))}` : ''
  const held = `<p class=big id=cd></p><dl><dt>Holder<dd>${ownerText(l.owner)}<dt>Token<dd>${l.token}` +
    `<dt>Since<dd>${l.since ? clock(l.a) : clock(S.began) + ' or earlier'}<dt>TTL<dd>${span(l.ttl)}${wanted}</dl>`
  const line = l.line.map((w, i) => `<li class=wl><span class=m>${i + 1}</span><span class=ow>${ownerText(w)}</span>`).join('')
  const before = l.past?.slice(-40).reverse().map(h => `<li class=ev>${icon(...SIGN[h.kind])}<b>${plain(holder(h.owner))}</b>` +
    `<time>${clock(h.b)}</time><p>token ${h.token}, ${h.kind} after ${span(h.b - h.a)}</p>`).join('')
  const command = commandLine('handover', { to: l.line[0] || 'OWNER' }, l.name)
  return panelTop(l.name) +
    (l.owner ? held : `<p class=big>${S.orphan.has(l.name) ? 'No holder' : 'Free'}</p>`) +
    `<h3>Waiters</h3><ol>${line || '<li class=m>No waiters.'}</ol>` +
    `<h3>Previous holders</h3><ol>${before || `<li class=m>No change of holder since ${clock(max(l.a, S.began))}.`}</ol>` +
    (l.owner ? `<h3>Hand over this lease</h3><p class=m>This page is read-only. Call Node.Handover in Go${command ? ', or run this on a member:' : '.'}</p>${command}` : '')
}

// countdown writes what changes each second by itself, so that text in the panel can be
// selected.
function countdown(l) {
  const e = $('#cd'), t = left(l)
  if (!e) return
  put(e, t === undefined ? 'Time left unknown' : span(max(0, t)) + ' left')
  e.className = 'big' + (S.silent.has(l.name) ? ' warn' : '')
}
