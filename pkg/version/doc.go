// Package version has the number of this release, and knows the numbers of the releases whose programs report only a
// commit.
//
// A version is written as 0.5.0+1a2b3c4d: the number, and the commit as build metadata. It is meant for people. Nodes
// never decide by it what a peer can do.
package version
