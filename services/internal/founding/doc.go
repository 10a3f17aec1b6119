// Package founding records whether a broker group has had shared routes from its beginning. The classic clients of an
// older group may be able to reach only the proxy that they were given, so routes must not name another one.
//
// The record is a mark in the id of the log's first epoch. Every release saves and replicates that id as it is, and an
// empty node takes it from its master. A restored folder has no epochs, so a file carries the mark to its first one.
//
// What this package does not do: it does not decide which routes a proxy gives. The key classic.routes overrides it.
package founding
