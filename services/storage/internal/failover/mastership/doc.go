// Package mastership carries out the decisions of package epoch: it owns the lineage file, makes a storage master or
// slave, answers its peers, and holds the link to the upstream. It saves a decision, acts on it, and only then answers.
//
//	peers, operators ── calls ──▶ ┌───────┐ ── starts, stops ──▶ one task: runSlave, runMaster or another one below
//	heartbeats ──────── ticks ──▶ │ actor │ ◀───── reports ─────
//	                              └───────┘ ──▶ State: for puts, Status and the answers to heartbeats
//
// The actor (Run) alone changes role, lineage and the links of slaves; inputs.go lists what it is asked. What waits for
// the network is a task. An input that ends a role stops the task and waits for it, so that no append or truncation of
// the old role comes after a promise. BeginAppend and EndAppend give package store the same for its appends.
//
//   - runSlave finds the upstream and follows it, in a crash-safe order: it disconnects its slaves, copies diverging
//     bytes to rollback/, truncates the checkpoint and the log, saves the epoch history, and only then appends.
//   - runStartingMaster is a master that does not accept writes yet, after a start or a promotion: it polls the peers,
//     copies the best-ranked log, has an epoch promised and begins it. It goes on until it has, or is demoted.
//   - runElection does the same for a slave with ha.failover, once: if it fails, the node follows again.
//   - runMaster moves Readable and, without heartbeats, polls the peers for a newer master. In a pair with a witness
//     it confirms what is flushed while the master is alone (pair.go).
//
// A planned change (Promote, OnTakeOver) first asks the master to hold its puts back. Drain is a call that stays open,
// so that a candidate that dies lets them in again. It only keeps the pause short: what a master takes in spite of it
// is copied after the promises.
//
// The standby belongs to SiteController, in the files site*.go. docs/STANDBY.md has its rules.
//
// In RocketMQ this is ReplicasManager with AutoSwitchHAService, and the controller; HAClient's loop of reconnects is
// here, its bytes are in package replication.
//
// What this package does not do: it moves no bytes of the log over the network, knows no gRPC, and truncates nothing
// that epoch did not ask for.
package mastership
