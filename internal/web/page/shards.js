// ---- one row for each job of lease.Spread, which is known by the names of its leases ----
const MOST_JOBS = 8
const replicaOf = owner => owner.slice(0, owner.lastIndexOf('/'))

// spreads returns, by job and replica, how many shards the replica holds.
function spreads() {
  const jobs = new Map
  for (const l of S.order) {
    const name = l.owner && S.internal.has(l.name) && PRESENCE.exec(l.name)?.[1]
    if (name) jobs.set(name, (jobs.get(name) || new Map).set(replicaOf(l.owner), 0))
  }
  for (const l of jobs.size ? S.order : []) {
    const i = l.name.indexOf('/shard/'), held = l.owner && i > 0 && jobs.get(l.name.slice(0, i))
    if (held) held.set(replicaOf(l.owner), (held.get(replicaOf(l.owner)) || 0) + 1)
  }
  return jobs
}

let counted = -1e9
function shards(t) {
  if (t - counted < 900) return
  counted = t
  const jobs = [...spreads()].filter(([name]) => name.toLowerCase().includes(query.toLowerCase()))
  put($('#shards'), jobs.slice(0, MOST_JOBS).map(([name, held]) => {
    const all = [...held.values()].reduce((a, b) => a + b)
    const each = [...held].sort().map(([replica, n]) => `${esc(holder(replica))} (${bold(count(n))})`).join(', ')
    return `<p>${bold(esc(name))} <span class=m>${count(all)} ${all === 1 ? 'shard' : 'shards'} held:</span> ${each}</p>`
  }).join('') + (jobs.length > MOST_JOBS ? `<p class=m>and ${count(jobs.length - MOST_JOBS)} more; search by job name to see them</p>` : ''))
}
