// Package auth tests shared secrets, certificates and access rules in whole clusters.
package auth
