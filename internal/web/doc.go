// Package web is the status page of a node, and its answers to probes.
//
// The page is one file that loads nothing from elsewhere. It opens a stream, which begins
// with the present and goes on with what happens, and resumes where it was cut off. It
// changes nothing. page.go puts the file together, stream.go speaks with it.
package web
