// Package groupmeta holds what a coordinator remembers about consumer groups besides their messages in flight: what
// retention and filters have taken from them, when they have started, how far classic consumers have read, and since
// when they are idle.
//
// Each kind of metadata knows what has changed since the last snapshot, and encodes that as ../snapshot/FORMAT.md says.
// Each kind has its own lock, which is taken after the coordinator's locks. Metadata that is being read from a
// snapshot, or that is passed as an argument, must belong to the caller alone.
//
// What this package does not do: it does no I/O, and leaves the rules for ranges and rewinds to package position.
package groupmeta
