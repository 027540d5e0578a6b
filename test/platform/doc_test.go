// Package platform tests, in virtual time, how clusters behave on a container platform: pods
// listen on a wildcard address, their addresses are published late, and a dead address is silent.
package platform
