// Package admin treats a cluster of broker groups as one thing. It finds the nodes from one address, asks all broker
// groups at once, and says what is wrong and what to do about it.
//
// The address of a storage or a config sync node leads to its broker group. The clients' port of a proxy or broker, or
// addresses of several groups, lead to the whole cluster. Discover has the rules.
//
// A method of Cluster that fails in some broker groups returns what the others gave, and a *PartialError that names
// them. Changes can be repeated: a broker group that has the change already counts as done.
//
// What this package does not do: a change is not atomic across broker groups, and none is taken back when another
// group fails.
package admin
