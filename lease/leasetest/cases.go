package leasetest

// testCase is one case of the suite. Its name states the expected behavior, and starts with the number of a guarantee
// (G1 to G8) if one applies. Users select cases by name, so the names must not change. The case is skipped if the store
// lacks a capability in needs.
type testCase struct {
	name  string
	needs capabilities
	run   func(e *env)
}

// allCases returns the cases in the order in which they are reported.
func allCases() []testCase {
	var all []testCase
	for _, group := range [][]testCase{
		acquireCases, expiryCases, renewCases, releaseCases, retryCases, deadlineCases,
		contextCases, invalidCases, nameCases, concurrentCases, reopenAndCloseCases,
		waitCases, multiCases, inspectCases, dataCases, watchCases, spreadCases, atomicCases,
	} {
		all = append(all, group...)
	}
	return all
}
