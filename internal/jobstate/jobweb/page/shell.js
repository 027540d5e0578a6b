// ---- commands that an operator pastes into a shell. Clients choose the names in them ----

// The command trims a value, and removes one pair of enclosing quotes. So a text that begins with a quote gets a second pair.
// commandValue returns undefined for a text that no argument stands for.
function commandValue(text) {
  if (/^[\s\u200b]|[\s\u200b]$/.test(text)) return undefined
  if (!/^["'“‘]/.test(text)) return text
  const pair = ['""', "''", '“”', '‘’'].find(pair => !text.includes(pair[1]))
  return pair && pair[0] + text + pair[1]
}

// Characters that cannot be seen, or that copying can change, are written as bytes.
const UNSEEN = /(?! )[\p{Cc}\p{Cf}\p{Z}]/gu
const escapeBytes = text => [...new TextEncoder().encode(text)].map(b => '\\x' + b.toString(16).padStart(2, '0')).join('')

function shellWord(text) {
  if (/^\w[\w./:@,-]*$/.test(text)) return text
  if (text.search(UNSEEN) < 0) return `'${text.replaceAll("'", "'\\''")}'`
  return `$'${text.replace(/['\\]/g, '\\$&').replace(UNSEEN, escapeBytes)}'`
}

// commandLine returns the HTML of a command, or '' if the command cannot express its values. flags maps the name of each flag
// to its value, or to '' for that of its environment variable. The name comes last, where -- keeps it from being read as a flag.
function commandLine(command, flags, name) {
  const given = Object.entries(flags).map(([flag, value]) => [flag, commandValue(value)]), last = commandValue(name)
  if (!last || given.some(([, value]) => value === undefined)) return ''
  const words = given.map(([flag, value]) => `--${flag} ${value ? shellWord(value) : `"$RAFTLEASE_${flag.toUpperCase()}"`}`)
  if (shellWord(last) !== last) words.push('--')
  return `<code class=command>${plain(['raftlease', command, ...words, shellWord(last)].join(' '))}</code>`
}
