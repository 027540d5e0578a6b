// ---- how names and owners fit into the cells of a row ----

// Package lease appends eight random characters to an owner, and the other clients append a UUID.
const SUFFIXED_OWNER = /^([^/]*\/.+?)(\/([A-Z2-7]{8}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}))+$/
// ownerName removes those suffixes. It keeps two parts of the owner, because a word such as FRONTEND looks random too.
const ownerName = owner => owner.replace(SUFFIXED_OWNER, '$1')

const MIN_CHARACTERS = 13 // of an abbreviation
const MAX_PIECES = 5

// abbreviate returns at most room characters of text: its start, its end, and the places in which it differs from those others
// that would otherwise look the same.
function abbreviate(text, room, others) {
  if (text.length <= room) return text
  for (const differences = []; ;) {
    const size = floor((room + 1) / (differences.length + 2)) - 1, end = text.length - size
    const starts = [0, ...differences.map(i => max(0, min(end, i - (size >> 1))))].sort((a, b) => a - b)
    const looksTheSame = other => other.endsWith(text.slice(end)) && starts.every(i => other.startsWith(text.slice(i, i + size), i))
    const twin = size > 2 && differences.length + 2 < MAX_PIECES && others.find(other => other !== text && looksTheSame(other))
    if (!twin) return joinPieces(text, [...starts, end], size)
    let i = 0
    while (text[i] === twin[i]) i++
    differences.push(i)
  }
}

// joinPieces returns the pieces of text that begin at starts, with an ellipsis for each gap. It drops halves of surrogate pairs.
function joinPieces(text, starts, size) {
  let joined = '', end = 0
  for (const start of starts) {
    joined += (start > end ? '…' : '') + text.slice(max(start, end), start + size)
    end = start + size
  }
  return joined.replace(/\p{Cs}/gu, '')
}

const ruler = document.createElement('canvas').getContext('2d')
let columns = null // by the class of a cell, its font, the width of a line, the number of lines, and the widths of recent texts
let measuredLayout = ''

// measureColumns reads the layout, so it comes before the writes of a frame.
function measureColumns(row) {
  const layout = [innerWidth, row?.clientWidth, stacked, textScale].join()
  if (!row?.clientWidth || layout === measuredLayout) return
  measuredLayout = layout
  const whole = row.clientWidth - 2 * parseFloat(getComputedStyle(row).paddingLeft)
  const measure = kind => {
    const cell = row.querySelector('.' + kind), style = getComputedStyle(cell)
    const font = `${style.fontWeight} ${textScale > 1 ? 14 * textScale + 'px' : style.fontSize} ${style.fontFamily}`
    if (!stacked) return { font, widths: new Map, width: cell.clientWidth - parseFloat(style.paddingRight), lines: 2 }
    // A stacked name shares its line with the time left, and a waiter follows an arrow.
    return { font, widths: new Map, width: { nm: whole - 86 * textScale, ow: whole, wt: parseFloat(style.maxWidth) - 16 * textScale }[kind], lines: 1 }
  }
  columns = { nm: measure('nm'), ow: measure('ow'), wt: measure('wt') }
}

function textWidth(kind, text) {
  const { font, widths } = columns[kind]
  if (widths.size > 2000) widths.clear()
  if (!widths.has(text)) {
    if (ruler.$font !== font) ruler.font = ruler.$font = font
    widths.set(text, ruler.measureText(visible(text)).width)
  }
  return widths.get(text)
}

// fit abbreviates text for a cell of the given class, which also has to show the text beside.
function fit(kind, text, others, beside = '') {
  if (!columns || text.length <= MIN_CHARACTERS) return text
  const { width, lines } = columns[kind]
  const space = (width - textWidth(kind, beside)) * lines - textWidth(kind, 'm') * (lines - 1) // a line can break one character early
  for (let room = floor(text.length * space / textWidth(kind, text)); ; room--) {
    const short = abbreviate(text, max(room, MIN_CHARACTERS), others)
    if (!(room > MIN_CHARACTERS && textWidth(kind, short) > space)) return short
  }
}

// breaksAtSlash reports whether a name fits on two lines if its last part starts the second one.
function breaksAtSlash(name) {
  const i = name.lastIndexOf('/') + 1
  return columns?.nm.lines > 1 && i > 0 && [name.slice(0, i), name.slice(i)].every(part => textWidth('nm', part) <= columns.nm.width)
}
