// Package procedures plays the manual's procedures with the files and commands of its pages: `make procedures`.
//
// procedures.go, upgrades.go, rollbacks.go and disasters.go list them. They name only the sections to follow, the
// faults that come before, and the state that must be reached. Each procedure runs in namespaces of its own, on
// machines with the manual's host names and with private system directories.
//
// # Scenes
//
//   - Three nodes (deploy/docs/guides/install.md), a pair (deploy/docs/guides/install-pair.md): `install`,
//     `install-pair`.
//   - Separate services (deploy/docs/guides/install-services.md): `install-services`, `add-services`,
//     `remove-services`.
//   - Upgrade (deploy/docs/UPGRADE.md), from 0.9.0: `upgrade`, `upgrade-pair`, `upgrade-services`, `upgrade-ledger`;
//     `upgrade-open-standby` begins with a standby that lists itself, and `upgrade-old-settings` also with local
//     routes. These clusters begin open, and get the cluster key in two rounds of restarts.
//   - The same page, back to 0.9.0: `roll-back-pair`, `roll-back-ledger`; `roll-back` and `roll-back-crash`, each also
//     with `-services`.
//   - Change nodes (deploy/docs/guides/change-cluster.md): `add-node`, `remove-node`, `replace-node`.
//   - Recover (deploy/docs/guides/recover.md#recover-from-two-lost-nodes): `replace-two-nodes`, `force-last-node`.
//   - Ledger (deploy/docs/guides/ledger.md): `install-ledger`, `change-ledger`, `recover-ledger`.
//   - Zones (deploy/docs/guides/zones.md), archive (deploy/docs/guides/archive.md), backup
//     (deploy/docs/guides/backup.md): `protect`, `switch-sites`, `interrupt-switch`, `lose-site`, `resend`,
//     `restore`, `restore-pair`, `repair`, `two-groups`, `upgrade-standby`, `upgrade-old-standby`; each also with
//     `-services`.
//
// RocketMQ's classic and gRPC clients for Java work meanwhile, with the install guide's address list. Each confirmed
// message must be consumed, in order in a FIFO topic, and must still be stored at the end. No send may fail, unless
// the master crashes or the cluster still has local routes. A ledger has a client that knows only its first members.
// In `change-ledger` all of them are replaced, and no append may fail.
//
// At the end, exactly the expected units must be enabled and running, with the right release's programs and unit files
// and with their present configuration. The status must report no problem, and the nodes' commit logs must be equal.
// With this release, a machine without credentials must be refused a backup, the deletion of a topic, and a purge.
//
// Before `roll-back`, this release changes its master and its accounts, and stores a large table of idle consumer
// groups. Version 0.9.0 must have all of that, and the offset of a waiting consumer group. `roll-back-crash` also has a
// standby and an archive. It kills all programs at once, while only a journal has the last change, and starts the
// programs of 0.9.0, so sends may fail. `roll-back-ledger` kills one member, and stops the other two.
//
// The scenes of the last item have ACLs, a standby, a backup, and an archive in a shared directory. One consumer
// group waits at a message that only the archive has, and must go on exactly there at the end, unless that message
// was given up. The producers pause before the loss of a site and before a restore, so no confirmed message may be
// missing. Sends may fail in those scenes, and in `interrupt-switch`. The consumers' pause in the report includes the
// producers' pause. Applications are killed when they get new addresses, so an orderly classic consumer can also wait
// 60 s for its predecessor's locks, as with RocketMQ.
//
//   - `protect`: turning all three on; inspecting a backup; a drill and a move of the archive; a restore of topics;
//     counting and reading archived dead letters.
//   - `switch-sites`: a drill without a firewall, which adds nothing to the archive; ten switches, each with at most
//     5 s between two confirmed sends of a further producer, which sends every 10 ms and must lose nothing; turning
//     the archive off; removing the standby.
//   - `interrupt-switch`: Ctrl-C and a failure of the network while the master hands over, each in both directions;
//     the repeated command; a fence that is lifted while the network is still down.
//   - `lose-site`: a promotion while the old site goes on; the choice of a history; the way back with one empty disk;
//     a replay; a lifted fence; staying at the second site, and adding a node there.
//   - `resend`: messages of an abandoned epoch come back from the archive; `unpin`; replays from a node and from the
//     standby; `--depose`; `rejoin` of the nodes.
//   - `repair`: an unmounted archive; a damaged message in archive and backups; `--allow-damage`; repairs; objects
//     that are lost, come back, and are given up; a new group and a reset that read the archive.
//   - `restore`: a deleted topic comes back from the archive, from a backup, and from a snapshot; the choice of the
//     snapshot's history; a proxy with newer accounts, and `rights import --replace`; a standby with its old data; a
//     restore with `--log`; deleting the first log.
//   - `restore-pair`: the same three restores for a pair, each followed by a crash of the master; deleting the
//     witness's record; the forced promotion of the snapshot. The witness is a `broker` in both forms.
//   - `two-groups`: two broker groups move to their standbys, where a new account reads from both; no applications
//     run.
//   - `upgrade-standby`: an upgrade from 0.9.0; restores of its archive and its backup; two switches.
//   - `upgrade-old-standby`: a standby that lists itself is declared on 0.9.0; the upgrade; two switches.
//
// These scenes omit Kubernetes. `make archive` plays buckets.
//
// # How a page says where its blocks run
//
// Each sh or yaml block of such a section follows a comment that repeats what the text says to the reader:
//
//	<!-- on: mq-0 mq-1 -->                  the lines are run as root on mq-0, and then on mq-1
//	<!-- on: nodes; order: master last -->  they are run on all machines that store messages, the slaves first
//	<!-- on: slaves -->                     they are run on each slave but the standby; "master" works likewise
//	<!-- on: servers -->                    they are run on each machine that runs a unit, such as a witness
//	<!-- on: mq-0; exit: 1 -->              the command has to end with this exit code
//	<!-- on: mq-0; after: 10s -->           the reader needs that long to get to the block
//	<!-- on: mq-0; edit: FILE -->           the block's YAML keys are set in the file, which may be new or a pattern
//	<!-- on: mq-0; shows: FILE -->          the file must have exactly the block's keys and values
//	<!-- on: mq-0; check: REASON -->        the block only checks something
//	<!-- on: mq-0; precaution: REASON -->   the block prevents something that does not happen in the scene
//	<!-- on: mq-0; form: services -->       the block applies only to that form, or only to the form broker
//	<!-- on: mq-2; layout: pair -->         the block is played only for a pair, whose witness mq-2 skips all others
//	<!-- not run: REASON -->                the block is left out
//
// The machine "workstation" has only tandemctl. All machines share /mnt. On a page for both forms, the unit tandem and
// broker.yaml stand for the units of separate services and for storage.yaml, as guides/install-services.md says.
//
// In YAML, <host> stands for the machine's name, and <id> for the number at the end of that name. A question is
// answered with yes. A text block after an sh block must match the output, as in deploy/e2e/pages.
//
// Each command and each YAML block is a step. TestOmit plays the procedures once for each needed step, without
// that step and without applications, and they must then fail. It skips the steps that only check something.
//
// `make procedures OMIT=1` runs that test. `RELEASE9=folder` names programs of 0.9.0 that are already built.
// After a failure, `operator.log` in the procedure's folder has each command and its output.
// To repeat one trial, name its test, as in `go test ./deploy/e2e/procedures -v -run 'Procedure/add-node$'`.
//
// What differs from real machines: systemctl, scp and runuser are stand-ins, log files have 8 MiB, and a restarted
// program takes two seconds longer to start. Unless root runs the harness, the user tandem has the rights of root.
//
// The stand-in for systemctl obeys the real unit files.
package procedures
