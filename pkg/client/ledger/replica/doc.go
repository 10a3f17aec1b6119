// Package replica runs a replicated state machine on a ledger. The application supplies a Machine. Every replica
// applies the same commands to its Machine in the same order, so all replicas have the same state.
//
//	r, err := replica.New(client, machine, replica.Options{Dir: "state", Purge: true})
//	go func() { log.Fatal(r.Run(ctx)) }()
//	result, err := r.Submit(ctx, "", command)
//	err = r.Read(ctx, ledger.Linearizable, func() { value = machine.values[key] })
//
// The guide deploy/docs/guides/ledger-application.md builds a key-value store, and FORMAT.md describes the entries.
//
// # The path of a command
//
//	Submit ──▶ queue ──▶ batch ──▶ the ledger ──▶ Run of each replica ──▶ record of ids ──▶ Machine.Apply
//	   ▲         │                                                                               │
//	   └─ErrBusy─┴──────────────────────────── the result ───────────────────────────────────────┘
//
// Each command has an id. The record of the applied ids is part of the replicated state, so all replicas skip the same
// duplicates. A window bounds the batches that are appended but not applied, so that overload waits in the queue, where
// it can still be refused.
//
// # Snapshots
//
// When the log has grown enough, a replica appends a mark. Each replica that applies the mark writes its state to a
// local file, from which it restarts. The replica that has appended the mark also appends its file to the log, in
// parts, which the other replicas do not download. A replica without a file, or one that a purge has overtaken, starts
// from the newest complete snapshot there. A snapshot is only completed if no replica has had other results.
//
// A state machine needs a ledger of its own, without fileReservedTime and maxLogSize, because those settings delete
// entries that no snapshot covers.
//
// What this package does not do: it has no leases and no conditional appends. A command can check its condition while
// it is applied.
package replica
