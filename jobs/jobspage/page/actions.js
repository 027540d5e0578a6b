// ---- the buttons of the open job. Each offers {title, times, effect, request}, which confirm.js asks about and sends ----
let offers = [] // by the data-offer of the buttons on screen

function actionButton(label, offer) {
  offers.push(offer)
  return `<button data-offer=${offers.length - 1} data-action=${offer.request.action}${S.live ? '' : ' disabled'}>${label}</button>`
}

const buttonRow = buttons => `<div class=actions>${buttons.filter(Boolean).join('')}</div>`
const countedTimes = n => n > 1 ? count(n) + ' times' : '1 time'
const describeRange = g => g.times > 1 ? `${countedTimes(g.times)}, from<br>${dateTime(g.from)} to<br>${dateTime(g.through)}` : dateTime(g.from)

// enclose returns one range for all of ranges.
function enclose(ranges) {
  const bounds = ranges.flatMap(g => [g.from, g.through]).sort((a, b) => Date.parse(a) - Date.parse(b))
  return { from: bounds[0], through: bounds.at(-1), times: ranges.reduce((n, g) => n + g.times, 0) }
}

function pauseOffer(j) {
  const effect = j.kind === 'cron' ? 'A run in progress may finish. Scheduled times during the pause ' + (j.everyTime ? 'run after it, within the catch-up limit.' : 'are skipped.')
    : j.kind === 'startup' ? 'A run in progress may finish. Replicas that need this task wait until it is resumed.' : 'The job is stopped on all replicas.'
  return { title: 'Pause', times: 'from now' + (j.next ? `; the next time is<br>${dateTime(j.next)}` : ''), effect, request: { action: 'pause', seconds: 0 } }
}

function resumeOffer(j) {
  const owed = j.owed?.length && enclose(j.owed)
  const effect = owed ? `${countedTimes(owed.times)} ${owed.times > 1 ? 'are' : 'is'} owed and will run.` : j.kind === 'cron' ? 'The job continues with its next time.' : 'The job starts again.'
  return { title: 'Resume', times: owed ? describeRange(owed) : 'now', effect, request: { action: 'resume' } }
}

const triggerOffer = j => ({
  title: 'Trigger', times: 'now, ' + dateTime(now()), request: { action: 'trigger' },
  effect: `One extra run starts${j.current ? ' after the run in progress' : j.restarting && !j.everyTime ? ' after the restart of the interrupted run' : ''}` +
    `${j.pausedSince ? ', despite the pause' : ''}. It does not replace a scheduled time.`,
})

function cancelOffer(j) {
  const run = j.current, request = { action: 'cancel', token: run?.token || 0 }
  return run ? {
    title: 'Cancel the run of', times: dateTime(run.scheduledAt || run.started), request,
    effect: `The run on ${plain(run.replica)} is asked to stop, and gets no further attempt. Requested reruns and a backfill are withdrawn.`,
  } : {
    title: 'Cancel the waiting runs of', times: j.retryAt ? 'the attempt at ' + dateTime(j.retryAt) : 'all that wait now', request,
    effect: 'The attempts, the trigger, the reruns and the backfill that wait are dropped. Later scheduled times run as usual.',
  }
}

const rerunOffer = g => ({
  title: 'Rerun', times: describeRange(g), request: { action: 'rerun', from: g.from, through: g.through },
  effect: g.times > 1 ? 'These unfinished times run again, the oldest first.' : 'This unfinished time runs again.',
})

const dismissOffer = g => ({
  title: 'Dismiss', times: describeRange(g), request: { action: 'dismiss', from: g.from, through: g.through },
  effect: `The work of ${g.times > 1 ? 'these times' : 'this time'} is given up, with its waiting attempts and checkpoints.`,
})

const dismissOwedOffer = g => ({
  title: 'Dismiss', times: describeRange(g), request: { action: 'dismiss', from: g.from, through: g.through, owed: true },
  effect: g.times > 1 ? 'These owed times will not run, and unfinished times among them are given up too.' : 'This owed time will not run.',
})

// Times that the record had no room for are unknown, so bounds cannot select them.
const dismissAllOffer = j => !j.unfinishedDropped ? dismissOffer(enclose(j.unfinished)) : {
  title: 'Dismiss', request: { action: 'dismiss', all: true },
  effect: 'The work of every unfinished time is given up, with its waiting attempts and checkpoints.',
  times: `all ${count(countUnfinished(j))} unfinished times, of which ${count(j.unfinishedDropped)} are not listed`,
}

function jobButtons(j) {
  if (j.state === 'unreadable') return ''
  const several = j.unfinished?.length > 1
  return buttonRow([
    j.pausedSince ? actionButton('Resume', resumeOffer(j)) : actionButton('Pause', pauseOffer(j)),
    j.kind === 'cron' && actionButton('Trigger', triggerOffer(j)),
    canCancel(j) && actionButton('Cancel', cancelOffer(j)),
    several && actionButton('Rerun all', rerunOffer(enclose(j.unfinished))),
    (several || j.unfinishedDropped) && actionButton('Dismiss all', dismissAllOffer(j)),
  ])
}

const rangeButtons = (g, kind) => kind === 'owed' ? buttonRow([actionButton('Dismiss', dismissOwedOffer(g))])
  : buttonRow([!g.rerun && actionButton('Rerun', rerunOffer(g)), actionButton('Dismiss', dismissOffer(g))])

function jobPanel(notice) {
  offers = []
  return oneJob(jobList.actions ? { notice, controls: jobButtons, rangeControls: rangeButtons } : { notice })
}
