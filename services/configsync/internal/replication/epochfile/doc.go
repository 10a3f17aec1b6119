// Package epochfile saves what a node must remember about epochs over a restart. FORMAT.md describes the three files.
//
// Promised is the highest epoch that a peer has reported. The peer relies on the answer that no lower epoch changes
// anything here any more, so the node saves the epoch before it answers.
//
// Histories says which log the node's offsets belong to. A table's version names its epoch, but the number alone does
// not identify the log: an epoch that the current history lacks may have been empty, or may have written other
// messages. So a node saves the history of an epoch before its offsets get a version of that epoch.
//
// LogID tells apart broker groups that have the same names but different logs.
//
// What this package does not do: it knows no queues and changes no offset.
package epochfile
