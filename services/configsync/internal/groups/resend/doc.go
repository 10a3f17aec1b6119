// Package resend gives dead letters back to their consumer group. It copies each one to the retry topic that the group
// reads, and refuses it if another group would get the copy too (plan.go). A LiteRetryIndex says for which lite
// topic each copy of a lite group is meant (lite.go).
//
// A journal in the storage's log says which dead letters were resent (log.go, FORMAT.md). So a repeated call sends no
// dead letter twice, even after a crash in the middle of a call or a change of the master.
//
// What this package does not do: it hands out no message, and it writes only through the Coordinator that it is given.
package resend
