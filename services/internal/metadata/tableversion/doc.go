// Package tableversion compares the tables of a config sync node with the committed versions: the versions of the last
// leader's tables, which the storages of the broker group keep. The storage and config sync both judge by them, so they
// agree on which node is behind.
//
// What this package does not do: it neither saves nor sends the committed versions. The storage's package configlink
// does.
package tableversion
