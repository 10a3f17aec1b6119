// Package shrink has maps that give memory back when most of their keys have gone, which Go's maps do not.
//
// What this package does not do: it locks nothing.
package shrink
