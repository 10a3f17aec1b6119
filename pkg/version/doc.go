// Package version has the number of this release, and says which versions are too old to run beside it.
//
// A version is written as 1.2.3+1a2b3c4d: the number, and the commit as build metadata. It is meant for people. Nodes
// never decide by it what a peer can do.
package version
