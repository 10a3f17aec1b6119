// Command demo does Tandem's main jobs by itself and prints them.
//
// It takes a store folder that a real RocketMQ broker wrote, starts a sync master on it and two slaves, each with a config sync node
// beside it, and puts messages while nodes are killed. A consumer group reads half of them; the master's machine dies,
// a slave takes over by itself, and the group goes on there at its committed offsets. A message that is sent
// before that kill and again after it is stored once. An application sends and receives
// plain, transactional and delayed messages through the proxy, and uses topics of 2 and of 16 queues. The
// master's config sync node is killed, the master hands over, and the application receives again. At the end all logs are the same
// bytes, what RocketMQ wrote is untouched, every acknowledged message is on every node, and the four tables are the
// same files.
//
//	golden store ──▶ master ══▶ slave1        ledger0 ◀══▶ ledger1
//	                   │ ╚═════▶ slave2            ▲╲       ╱▲
//	                config-master, -slave1, -slave2    ledger2
//
// Meanwhile the master of a second group, a pair, is killed. No node takes over, and an application gets its backlog
// from the slave.
//
// Then a ledger of three elects its leader, which is killed under load; the next one is left alone with entries that no other node
// has, killed too, and has them truncated by the third when it is back. At the end each acknowledged append is stored exactly once, where its
// client got, and all three logs are equal.
//
// On the way, the demo requests one trace each of a message, a new topic and a ledger entry, and prints them as trees.
// Each must have the spans of both slaves or followers.
//
// At last the folders of the first group's nodes are deleted. The group is restored from the archive that it has kept
// in a folder all along, with every acknowledged message and the consumer's offsets.
//
// The nodes are processes on loopback, or the containers of deploy/compose.yaml with -compose; those of the pair are
// always processes. It exits with 0 only when everything held.
package main
