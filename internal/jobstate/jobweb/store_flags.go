package jobweb

import (
	"context"
	"net/http"
)

type storeFlagsKey struct{}

// WithStoreFlags returns a handler whose page adds flags to the commands that it suggests, so that they act on the store that it
// shows. flags maps the name of each flag to its value, or to "" for the value of its environment variable. Every reader of
// the page sees them.
func WithStoreFlags(h http.Handler, flags map[string]string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), storeFlagsKey{}, flags)))
	})
}

// StoreFlags returns the flags that WithStoreFlags has added to r, or nil.
func StoreFlags(r *http.Request) map[string]string {
	flags, _ := r.Context().Value(storeFlagsKey{}).(map[string]string)
	return flags
}
