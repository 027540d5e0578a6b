// Package errchain builds errors whose parts a caller can take out by type, so that it need not search their text.
package errchain

// operationError is the failure of a named operation.
type operationError struct {
	operation string
	cause     error
}

func (e *operationError) Error() string { return e.operation + ": " + e.cause.Error() }

func (e *operationError) Unwrap() error { return e.cause }

// In returns an error that reads "operation: cause" and wraps cause.
func In(operation string, cause error) error { return &operationError{operation, cause} }

// Cause is for a caller that names the operation itself. If err is a result of [In], Cause returns an error that matches
// the same errors, but has only the text of the cause. Otherwise it returns err.
func Cause(err error) error {
	if e, ok := err.(*operationError); ok {
		return Attach(e.cause, e)
	}
	return err
}

// attachedError is an error with a value that adds nothing to its text.
type attachedError struct {
	error
	value error
}

func (e *attachedError) Unwrap() []error { return []error{e.error, e.value} }

// Attach returns an error that has the text of err, and wraps both err and value.
func Attach(err, value error) error { return &attachedError{err, value} }
