// Package recovery finds the end of a log in its files: CommitLog#recoverNormally and #recoverAbnormally, made stricter.
//
//	record ─▶ record ─▶ blank ─▶ next file ─▶ record ─▶ ? ──┬─ a sound record behind it: rot, keep all, go on there
//	                                                        └─ none: the end; what is behind it is truncated
//
// After a crash of the machine, there may be holes beyond the durable bytes. The first hole is the end. Later bytes
// have reached the disk by chance, no put was confirmed for them, and slaves have what was in the hole.
//
// A record is valid when its lengths agree, body CRC and `__CRC32#` (where it has one) are right and its own
// PHYSICALOFFSET is its place. So neither a record left over from another place nor a half-written one is taken, and
// one flipped bit does not cost what was written after it.
//
// What this package does not do: it knows neither checkpoint nor abort file, and keeps no state.
package recovery
