// Package clients asks three real nodes the vectors of clients/vectors.json with the clients in
// other languages, while the leader is killed. It is a module of its own because it needs Node.js,
// npm and Python, and has no code outside its test.
package clients
