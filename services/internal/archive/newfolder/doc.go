// Package newfolder says what is in the folder of a restored node, whether it comes from a backup or an archive.
//
// Such a folder has the log, the tables and the starts of the queues, and no epochs. So its node begins a new broker
// group with a new log id, and builds queues and indexes from the log.
//
// What this package does not do: it copies no log, and does not know when a folder is complete.
package newfolder
