// Package internaloffset has the names of the internal offsets: positions that config sync keeps for itself in the
// table of consumer offsets, as if they were a consumer group's. The names are stored, so they never change.
//
// Config sync's package table owns these offsets and explains them. The names are here because the storage asks its
// config sync node for one of them, and services do not import each other. No other package uses them.
package internaloffset
