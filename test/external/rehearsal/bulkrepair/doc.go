// Package bulkrepair rehearses the repair of many failed cron jobs, by the procedure in docs/operations/jobs.md.
package bulkrepair
