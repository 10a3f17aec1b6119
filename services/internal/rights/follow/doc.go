// Package follow keeps the accounts of one process up to date: it takes the rights document from config sync nodes or
// from a file, saves a copy, and installs it in the process's guard.
//
//	home's leader ◀── config sync nodes of all groups ◀── storages, proxies, ledgers
//
// All sources are followed at once, so a silent one delays nothing. Each request reports the process's version, mode
// and denials. That is how the leader learns who has saved a change, and how operators see the proxies. A report or
// an offer that has not changed is left out of its message.
//
// A process takes only a newer version of the document that it has, and reports any other. Its last copy holds without
// a time limit. Without a copy that can be read, the guard serves only nodes and root.
//
// What this package does not do: it makes no document. The leader does, and hands it to Publish.
package follow
