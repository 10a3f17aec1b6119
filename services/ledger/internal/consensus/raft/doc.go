// Package raft defines the types that the ledger's packages share: indexes, terms, entries, the messages between
// members, and the reasons for refusing a message. It also has Lineage, a compact description of the terms in a log.
//
// The message types have the names of DLedger's pushes (PushEntryRequest.Type) and election requests. Package consensus
// describes the protocol and its vocabulary.
//
// What this package does not do: it makes no decisions and defines no encoding. Package peer encodes messages for the
// network, and package entrylog encodes entries for the disk.
package raft
