package jobs

import "errors"

// Permanent marks err as one that no further attempt can fix, such as an invalid account. A function can return the result
// directly or wrapped. It has the text of err and unwraps to it. Permanent(nil) is nil.
//
// The run has failed, and the remaining [Options.Attempts] are given up:
//
//   - Cron: the time is unfinished at once. Later times run as usual, and a rerun gets new attempts.
//   - Startup: Run returns the error on the replicas that wait for the task. A replica that starts later tries again.
//   - Loop and Shards: another replica goes first at once, and this one waits for its backoff. The job keeps running.
//
// The mark has no effect on a run that was interrupted, so it never prevents a restart.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return permanentError{err}
}

type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

func isPermanent(err error) bool {
	_, found := errors.AsType[permanentError](err)
	return found
}
