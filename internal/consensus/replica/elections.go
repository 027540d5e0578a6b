package replica

// ForcedElections returns how many elections this server has caused because of a fault: it had no leader, or it led with
// a slow disk or too little CPU. Transfers for a shutdown, a change of the voters or an operator do not count.
func (r *Replica) ForcedElections() uint64 { return r.detector.Campaigns() + r.forcedTransfers.Load() }

// CountForcedTransfer adds a transfer of leadership to ForcedElections.
func (r *Replica) CountForcedTransfer() { r.forcedTransfers.Add(1) }
