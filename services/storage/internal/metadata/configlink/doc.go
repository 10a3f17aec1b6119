// Package configlink watches the config sync node beside a storage. Consumer groups and changes of topics need the one
// beside the master, and a process can die, freeze or fail to lead without its storage.
//
//	Run ─▶ Status of config sync ─▶ epoch.ConfigSyncWatch ─▶ StateForElection: for elections and the handover
//	                             └▶ Health: for the storage's Status
//
// A master's topic table may be old until its config sync node has led in the master's epoch. QueueForDueMessage waits
// for that before it chooses the queue of a delayed or transactional message.
//
// The link also keeps the committed versions of config sync's tables (storagev1.TablesNote). The master takes them from
// its probes, and each Promise between two storages carries them. A config sync node with older versions is behind: the
// master does not hand over to it, and it does not lead while a peer is silent.
//
// Before config sync confirms an operator's change, it has the committed versions raised and saved, by NoteTables.
// Config sync's package replica explains why.
//
// What this package does not do: it changes no role, and keeps no table (package topics does).
package configlink
