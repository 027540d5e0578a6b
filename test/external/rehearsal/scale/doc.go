// Package scale rehearses the life of a service with the supported number of cron jobs, under the shipped limits.
package scale
