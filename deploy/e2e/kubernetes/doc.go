// Package kubernetes installs the Helm chart on a real single-node cluster, and keeps an account of messages while
// RocketMQ's official Java and Python clients work through the Service: `make kubernetes`.
//
// cluster.sh runs the cluster in namespaces of its own. TestBrokers acts as an operator does, with helm, kubectl and
// the tandemctl in the pods:
//
//  1. helm install --wait with two broker groups of three nodes
//  2. the pod of one group's master is deleted; that of the other's gets SIGKILL, so no handover may follow
//  3. an upgrade with a misspelled key, and one without a broker group that is in use: both must be refused
//  4. an upgrade adds a third broker group, a pair with a witness; the existing topics must keep their queues
//  5. a topic is extended to the third group, where messages must arrive and be consumed
//  6. the pod of the pair's master is deleted, and that of the next one is killed; the other node must confirm puts alone
//  7. an upgrade turns brokers into separate services, or the other way round, on the same volumes
//  8. helm uninstall and helm install: the volumes must still have topics and messages
//
// After each of the steps 1 to 7 every consumer group must have consumed every confirmed message, FIFO messages in
// order. No container may restart by itself, and no rollout may stop two nodes of a group at a time.
//
// In TestLedger, a release with only a ledger is scaled from three nodes to five and back, while tandemctl appends. No
// append may fail, and after a rolling restart each entry must be there once.
//
// TestPair (SCENES=pair) takes only the steps 6 to 8, on a release that has only the pair.
//
// TestUpgrade installs the chart of 0.9.0, closes the release in two upgrades, and rolls both back. A pod without the
// cluster key can take a backup and delete a topic before, and not after. This cluster enforces no network policy.
//
// The other tests need no cluster: they lint and render the chart for `make lint-deploy`.
//
// A run needs about 10 GB of disk, because each node allocates two log files of 1 GiB.
package kubernetes
