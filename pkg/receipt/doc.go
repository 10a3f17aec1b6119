// Package receipt encodes the handle with which a consumer acknowledges a message. A handle says all that a
// coordinator needs, so any proxy can take it. FORMAT.md has the bytes.
//
// What this package does not do: it does not know whether a handle still counts.
package receipt
