// Package winthread suspends and resumes processes on Windows, which documents these operations only for threads.
package winthread
