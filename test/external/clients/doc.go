// Package clients runs the Python and TypeScript clients against three real nodes, with the test
// vectors of clients/vectors.json, while the leader is killed. It needs Python, Node.js and npm.
package clients
