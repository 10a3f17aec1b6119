// Package repair replaces damaged ranges of a log by the bytes of another node that has the same history.
//
//	scrub ─▶ [from, to) of a bad record ──┐      or a range that an operator names, widened to complete records
//	                                      ▼
//	  ask the source: its epochs, end, file size      ── diverges before `to`?            HISTORY_DIFFERS
//	  checksums of the bytes before and after         ── differ?                          HISTORY_DIFFERS
//	  fetch a piece of complete records                  ── invalid, or at a wrong offset?   SOURCE_DAMAGED
//	  its checksum, in another call                   ── differs?                         SOURCE_CHANGED
//	  commitlog.Overwrite: the old bytes kept, the new ones durable ─▶ derived.Repair: units ─▶ flush
//
// Each piece is made durable before the next one. A refusal leaves the rest of its range as it is. The epochs show that
// both logs have the same history; for bytes from RocketMQ, which have no epoch, up to 1 MiB of equal bytes on each
// side of the damage show it. Units are rebuilt from the local log, and a unit without a record is only reported.
//
// One scrub or repair runs at a time.
//
// What this package does not do: it never moves the end of a log. If both nodes have valid records that differ, an
// operator must name the range.
package repair
