// Package manifests holds the files of deploy/kubernetes against the types that
// Kubernetes publishes: a field that is unknown, misspelt or of another type is an
// error, as with the API server. It is a module of its own because of these types, and
// has no code outside its test. What the manifests mean is tested in package kube.
package manifests
