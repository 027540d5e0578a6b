// Package manifests validates the files in deploy. It decodes the Kubernetes manifests strictly
// into the published API types, so an unknown field or a wrong type is an error, and it parses the
// container, Compose and systemd files. Package kube tests what the manifests mean.
package manifests
