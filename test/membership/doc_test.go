// Package membership tests how clusters form, how members join, leave and get their votes, and what
// happens when disks or the cluster record are lost.
package membership
