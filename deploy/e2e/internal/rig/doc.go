// Package rig is what a harness needs besides its scenes.
//
//	Run     the main function: flags, signals, a scratch folder, the choice of scenes, the exit code
//	Report  the table of figures and their goals
//	Load    the goroutines that work beside a scene; Meter counts their progress
//	Puts    numbered messages, what their producers were answered, and what a node shows of them
//
// Its functions fail as package must does. Package cluster starts the processes, and package wait waits for them.
//
// The harnesses also share these packages below deploy/e2e:
//
//   - `internal/judge`: the rules for lost, skipped, duplicated and reordered messages, and the parser of the
//     clients' history.
//   - `internal/steady`: RocketMQ's real clients as a load that lasts through a scene.
//   - `internal/must`, `internal/wait`: steps that end a scene at their first failure, as `t.Fatal` ends a test; the
//     wait for a status.
//   - `internal/machines`, `internal/manual`: machines with their own host names in namespaces; the reader of the
//     manual's code blocks.
//   - `cluster`, `rocketmq`: the launchers of Tandem's and of RocketMQ's processes.
//   - `faults`: processes that are killed and frozen, full disks, and links (`pkg/testkit/tcplink`) that are cut,
//     held and slowed.
//   - `internal/light`, `internal/cgroup`: a client that takes little CPU; limits of CPU, memory and disk reads.
//   - `rounds`, `waiting`: the ledger's seeded rounds of faults; the history of delayed and transactional messages.
package rig
