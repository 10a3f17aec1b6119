// Package configlink watches the config sync node beside a storage. Consumer groups and changes of topics need the one
// beside the master, and a process can die, freeze or fail to lead without its storage.
//
//	Run ─▶ Status of config sync ─▶ epoch.SyncWatch ─▶ ConfigSync: for elections and the handover
//	                             └▶ Report: for the storage's Status
//
// A master's topic table may be old until its config sync node has led in the master's epoch. Queue waits for that
// before it chooses the queue of a message that was held back.
//
// The link also keeps the note of the tables that the group's leader has had (note.go). The master makes it from its
// probes, and each Promise between two storages carries it. A config sync node that lacks noted changes is behind: the
// master does not hand over to it, and it does not lead while a peer is silent.
//
// Before config sync confirms an operator's change, it has the note raised and saved at once, by NoteTables. Config
// sync's package replica explains why.
//
// What this package does not do: it changes no role, and keeps no table (package topics does).
package configlink
