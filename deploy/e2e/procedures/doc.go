// Command procedures plays the manual's procedures with the files and commands of its pages: `make procedures`.
//
// procedures.go, upgrades.go and disasters.go list them. They name only the sections to follow, the faults that come
// before, and the state that must be reached. Each procedure runs in namespaces of its own, on machines with the
// manual's host names and with private system directories.
//
// RocketMQ's Java clients of both protocols, or a ledger's client, work meanwhile.
//
// Each sh or yaml block of such a section follows a comment that repeats what the text says to the reader:
//
//	<!-- on: mq-0 mq-1 -->                  the lines are run as root on mq-0, and then on mq-1
//	<!-- on: nodes; order: master last -->  they are run on all machines that store messages, the slaves first
//	<!-- on: slaves -->                     they are run on each slave but the standby; "master" works likewise
//	<!-- on: mq-0; exit: 1 -->              the command has to end with this exit code
//	<!-- on: mq-0; after: 10s -->           the reader needs that long to get to the block
//	<!-- on: mq-0; edit: FILE -->           the block's YAML keys are set in the file, which may be new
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
// Each command and each YAML block is a step. With -omit, the procedures are played once for each needed step, without
// that step and without applications, and must then fail. The steps that only check something are listed instead.
//
// What differs from real machines: systemctl, scp and runuser are stand-ins, log files have 8 MiB, and a restarted
// program takes two seconds longer to start. Unless root runs the harness, the user tandem has the rights of root.
package main
