// Package jobview presents the status of jobs as tables and sentences, and parses the times that they show. It makes no
// calls to a store. The cells of its tables are separated by tabs, for the caller to align.
//
// Every string of a job's record passes through text.EscapeLine, because none can be trusted. An error message may quote
// the job's input, and any client that may hold the job's lease can write the other fields.
package jobview
