// Package tableversion compares the tables of a config sync node with the note that the storages of its broker group keep
// of the last leader's tables. The storage and config sync both judge by it, so they agree on which node is behind.
//
// What this package does not do: it makes, saves and sends no note. The storage's package configlink does.
package tableversion
