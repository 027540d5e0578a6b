'use strict'
// ---- helpers, and how names and numbers are written ----
const $ = selector => document.querySelector(selector)
const { abs, min, max, round, floor, ceil } = Math

const esc = s => String(s).replace(/[&<>"]/g, c => '&#' + c.charCodeAt() + ';')
const icon = (name, colour = '') => `<svg class="${colour}" aria-hidden="true"><use href="#i-${name}"/></svg>`

// An owner is host/process/random. The first two parts tell the holders on one host apart.
const holder = owner => owner.split('/', 2).join('/')
// In a narrow cell the start of the host is cut and the rest stays visible.
const ownerText = owner => {
  const i = owner.indexOf('/')
  return i < 0 ? `<span>${esc(owner)}</span>` : `<span class=host><bdi>${esc(owner.slice(0, i))}</bdi></span><i>${esc(owner.slice(i))}</i>`
}
const nameText = name => {
  const i = name.lastIndexOf('/') + 1
  return (i ? '<i>' + esc(name.slice(0, i)) + '</i>' : '') + '<span>' + esc(name.slice(i)) + '</span>'
}

const count = n => n.toLocaleString('en').replace(/,/g, '\u202f')
const clock = t => new Date(t).toLocaleTimeString('en-GB')
const monthAndDay = t => new Date(t).toLocaleDateString('en', { month: 'short', day: 'numeric' })
const span = ms => {
  const s = round(ms / 1e3)
  return s < 100 ? s + ' s' : s < 5940 ? round(s / 60) + ' min' : round(s / 3600) + ' h'
}
const bold = text => `<b>${text}</b>`

// put writes HTML only where it differs, and keeps the focus on the same control.
function put(e, html) {
  if (e.$html === html) return
  e.$html = html
  const controls = 'button,input,a', focus = document.activeElement
  const i = focus !== e && e.contains(focus) ? [...e.querySelectorAll(controls)].indexOf(focus) : -1
  e.innerHTML = html
  if (i >= 0) e.querySelectorAll(controls)[i]?.focus({ preventScroll: true })
}

function attribute(e, name, value) {
  if (e['$' + name] === value) return
  e['$' + name] = value
  e.setAttribute(name, value)
}
