// Package tabletrace has what the parts of config sync share to trace the replication of tables. The spans are listed
// in docs/TRACES.md.
//
// The master remembers the saves of sampled changes in RecentChanges, and names them in each transfer that contains
// them. A slave learns only from the transfer whether it belongs to a trace. So it measures each in a Transfer,
// and makes the spans afterwards, with the measured times.
//
// What this package does not do: it stores nothing on disk, and no result of replication depends on it.
package tabletrace
