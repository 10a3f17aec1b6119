// Package sendgroup is what a proxy and a storage say to each other about sends: a group of sends in one direction, and
// their outcomes in the other. Within one process they are Go values. Between processes they are the flat bytes that
// FORMAT.md describes.
//
// What this package does not do: it has no connection and no state. Package node is the proxy's side, and the storage's
// package rpc is the other side.
package sendgroup
