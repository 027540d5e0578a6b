// Package jobrules decides every change of a job's record. It reads no clock, calls no store, logs nothing and starts no
// goroutine, so a search can visit every order of its events.
//
// A job's work is a scheduled time, a trigger or a version of a start-up task. A task is a run of such work that waits to
// start. A time is owed while the job will start it without a further command. It is unfinished from an outcome other than success
// until it succeeds or is dismissed.
//
// A caller reads the record, begins a [Change], calls the method of an event, and stores the record atomically.
//
// # States and events
//
// These events change the [State] of a piece of work. Each row names a script of examples in testdata.
//
//	state       event                                            next state                       script
//	none        the time passes, a trigger, or a new version     waiting                          due.txt
//	waiting     a replica's turn comes                           running                          start.txt
//	waiting     a pause                                          unfinished (1)                   pause.txt
//	waiting     a later time starts                              unfinished (2)                   overtaken.txt
//	waiting     CatchUp passes, a cancellation, or a new kind    unfinished                       given-up.txt
//	waiting     the schedule changes                             waiting (3)                      reschedule.txt
//	waiting     the dismissal of a range                         dismissed                        dismiss-owed.txt
//	running     the function returns nil                         succeeded                        success.txt
//	running     an orderly stop, with Restartable                waiting, as the same attempt     restart.txt
//	running     an interruption before the function is called    waiting, as the same attempt     uncalled.txt
//	running     a failure, a crash or another interruption       waiting, or unfinished (4)       failure.txt
//	running     a permanent error, or a cancellation (5)         unfinished                       final.txt
//	unfinished  a rerun (6)                                      waiting, with new attempts       rerun.txt
//	forgotten   a backfill (6)                                   waiting, with new attempts       backfill.txt
//	unfinished  a dismissal                                      dismissed                        dismiss.txt
//
// The numbers stand for these notes:
//
//  1. A restart, a start-up task and work with EveryTime keep waiting, and requests start.
//  2. Requests and work with EveryTime keep waiting.
//  3. Without EveryTime, a time that is overdue becomes unfinished.
//  4. The work waits if it has an attempt left.
//  5. A canceled run that still succeeds counts as a success.
//  6. Both also apply to a time that is unfinished, has succeeded or was dismissed.
//
// The script first-period.txt shows where the first period of a job starts.
//
// # Why every scheduled time gets an outcome
//
//  1. Changes are atomic. A writer of package jobstore acquires the record's lease, reads, changes, writes and releases. The
//     store rejects the write if that grant has ended. On SQL, most changes are one conditional write with the same effect.
//  2. One write closes a time. It stores the time as the current run or as skipped, together with a skip for all open times
//     before it. The function is called only after that write. A changed schedule also closes the times that still wait, and
//     keeps them as tasks.
//  3. A closed time never reopens. Closed times are a mark of package slotmark, which needs no correct clock for that. Only the
//     end of an attempt, or an operator, permits another run, and starting it uses that permission up.
//  4. The current run gets one outcome. Its holder stores it, unless a later holder of the job's lease has recorded it as
//     crashed. Replicas poll that lease while a run is current, and any reader sees the crash when the tokens differ. The later
//     holder first waits up to 1 s for the outcome, or up to 11 s if it has seen an outage, because the function may have
//     returned while the store was down.
//  5. Former holders are fenced. A start or a checkpoint verifies its grant at the store while it holds the record's lease. A
//     later holder therefore reads the record after that change, or the change is rejected.
//  6. The log comes first. A replica logs an outcome before the write that counts it, so a line can repeat.
//
// A scheduled run also writes the mark of lease.Once into the job's lease, and skips a time that this mark has closed. If a time
// that must not run twice is interrupted before that write, its restart checks the mark again.
//
// The write that records an outcome also updates the list of unfinished times. The write that starts a run also saves the previous
// run's checkpoint for the scheduled time that it belongs to. The record stores the end of the latest period, and the write that
// starts or skips a scheduled time uses that value as the start of the new period.
//
// # Tests
//
// The search in search_test.go checks the guarantees of docs/design/jobs.md on these rules. It also checks that no time is skipped
// without cause, and that a command which the status advises is accepted and ends the problem. It visits every order of events for
// two replicas, three scheduled times and a few disturbances, with each combination of options. Random walks add many more
// disturbances. Package internal/testkit/jobmodel checks the guarantees on whole runners and real stores, also with lost responses and wrong clocks.
package jobrules
