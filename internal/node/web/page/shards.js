// ---- one row for each job of lease.Spread, which is known by the names of its leases ----
const MOST_JOBS = 8
const replicaOf = owner => owner.slice(0, owner.lastIndexOf('/'))

let spreadByJob = new Map // by job and replica, how many shards the replica holds
const shardsHeldSince = new Map // by job, when its oldest live grant began

// spreadOf returns the job that has a lease as its shard, or ''. Package jobs numbers its shards. Other callers of Spread
// choose any names, so both parts of the lease's name can contain /shard/.
function spreadOf(name) {
  if (S.internal.has(name) || S.jobs.has(name)) return ''
  for (let i = name.lastIndexOf('/shard/'); i > 0; i = name.lastIndexOf('/shard/', i - 1)) {
    const job = name.slice(0, i)
    if (spreadByJob.has(job) && (!S.jobs.has(job) || jobOf(name) === job)) return job
  }
  return ''
}

function countShards() {
  spreadByJob = new Map
  shardsHeldSince.clear()
  for (const l of S.order) {
    const name = l.owner && S.internal.has(l.name) && PRESENCE.exec(l.name)?.[1]
    if (name) spreadByJob.set(name, (spreadByJob.get(name) || new Map).set(replicaOf(l.owner), 0))
  }
  for (const l of spreadByJob.size ? S.order : []) {
    const name = l.owner && spreadOf(l.name), held = spreadByJob.get(name)
    if (!held) continue
    held.set(replicaOf(l.owner), (held.get(replicaOf(l.owner)) || 0) + 1)
    shardsHeldSince.set(name, min(l.a, shardsHeldSince.get(name) ?? l.a))
  }
}

const shardHolders = held => [...held].sort().map(([replica, n]) => `${plain(replicaName(replica))} (${bold(count(n))})`).join(', ')

let counted = -1e9
function shards(t) {
  if (t - counted < 900) return
  counted = t
  countShards()
  const jobs = [...spreadByJob].filter(([name]) => !S.jobs.has(name) && fold(name).includes(fold(query)))
  put($('#shards'), jobs.slice(0, MOST_JOBS).map(([name, held]) => {
    if (!leasesAreCurrent()) return `<p>${bold(plain(name))} <span class=m>holders of shards unknown</span></p>`
    const all = [...held.values()].reduce((a, b) => a + b)
    return `<p>${bold(plain(name))} <span class=m>${count(all)} ${all === 1 ? 'shard' : 'shards'} held:</span> ${shardHolders(held)}</p>`
  }).join('') + (jobs.length > MOST_JOBS ? `<p class=m>and ${count(jobs.length - MOST_JOBS)} more; search by job name to see them</p>` : ''))
}
