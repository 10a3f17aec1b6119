// Package internaloffset spells the names under which config sync keeps its marks among the consumer offsets. The names are
// stored, so they never change.
//
// Config sync's package table owns the marks and explains them. The names are here because the storage asks its config
// sync node for one mark, and services do not import each other. No other package uses them.
package internaloffset
