// Package scale shows what a node does beside very many waiting clients, and under more load than it can carry.
//
//	pulls      one node holds 200,000 parked pulls of 2,000 broadcasting consumers
//	receives   one node holds 100,000 idle receives of 1,000 gRPC consumers in 50 groups
//	crowd      1,000 consumers of RocketMQ's Java clients are frozen at a backlog, beside two healthy applications
//	clients    three nodes get twice the sends of 1 KiB that they can carry, from 2,000 clients that also pull
//	large      the same with bodies of 4 MiB from 64 clients
//	link       RocketMQ's Java clients offer a pair up to five times what its replication link carries
//	lite       three nodes serve 100,000 lite topics to 100 members, and then lose their master
//	waves      ten waves of 100,000 lite topics come and expire on one node
//	urgent     urgent messages pass a backlog of a million on one node
//	longlog    a storage with 128 MiB of memory writes, serves, scrubs and hands a new slave a log of 10 GiB
//
// In the first five scenes each process has a memory limit, by a cgroup. It is mostly that of the Helm chart. Files are
// in the folder for temporary files, which should be on a disk.
//
// Only those five scenes and longlog need root and version 1 of cgroups. The sizes are in run.go. Play the scenes on
// a quiet machine, or the best rate will be too low.
//
//	make scale SCENES=pulls,receives ROCKETMQ=1  # also on RocketMQ 5.5, for comparison
//	make scale SCENES=clients DURATION=30s PROFILE=/tmp/profiles
//	go test ./deploy/e2e/scale -v -run Scale/urgent/broker
//
// In the first two scenes a steady sender with a live consumer is timed before the clients come, and then for longer
// than a request waits. No send may fail, and its p99 may double at most. With -rocketmq, both scenes are also played
// on RocketMQ, and a p99 that is no worse than RocketMQ's holds too. The waiting clients are a process of their own.
// At the end one message has to wake each consumer or group, which shows that the requests were waiting.
//
// No waiting request may fail either. If RocketMQ cannot hold the clients, it gets half as many. On two slow cores,
// which the clients share, the p99 more than doubles, so that both scenes need -rocketmq there.
//
// In `crowd`, the proxy has 512 MiB, and a broker twice as much. The classic client and the client for gRPC each run
// 500 push consumers in a JVM, with a connection and a group for each. Both JVMs get SIGSTOP, and the topic then gets
// 60 messages of 256 KiB. For 45 s, an application of each client makes 50 sends a second to a topic of its own. No
// send may fail. The p99 of a send, and from a send to the listener, may be 1 s. The scene needs 10,000 threads.
//
// In `clients` and `large`, the processes of each node share half a core, the log has maxLogSize, and the clients stay
// at the first master's proxy. Short trials first find the best number of sends under way. A fifth of `DURATION` with
// that number gives the best rate, as the speed of a virtual machine changes from minute to minute. The clients then
// offer twice that rate for `DURATION=10m`, whether or not they get answers. At least 0.8 of the best rate must be
// confirmed within the Java client's timeout of 3 s, and there must be no election and no crash. After the load, a
// send must be confirmed within 10 s, and the rate must return to 0.8 of the best.
//
// Below each rate, a line shows what the nodes, the clients and the machine have spent. If the rate falls, it tells
// why:
//
//   - If "fixed work", the CPU time of a constant computation, or the stolen cores rise, the cause is the host of the
//     virtual machine.
//   - If the cores of other programs rise, and none is idle, the cause is other programs on the machine.
//   - If the master's CPU for a send rises, and none of the above, the cause is the node.
//   - If the master's kernel time rises, the cause is the node's page cache: a new log file, or the memory limit.
//   - If the master uses less than its half of a core, and cores are idle, the cause is a wait for the disk or for a
//     slave.
//
// In `link`, the slave copies the log through a relay that carries 10 MB/s. The classic client and the client for gRPC
// send messages of 128 KiB asynchronously, with their own timeouts and retries, and without compression. Each offers
// 1.5 times the link's rate for 23 s, and then both together five times. In the last 15 s, 0.8 of that rate must be
// confirmed. A push consumer must get each confirmed message within 3 s. With -rocketmq, a pair of RocketMQ gets these
// loads too.
//
// Each client then offers three times the link's rate by synchronous sends, to that pair and a second broker group. No
// send may fail in the last 15 s, and the second group must store more than the first attempts explain.
//
// The scene lite is played with 100 lite topics and with the full number, each time on new servers and with the same
// number of messages. Live memory is the heap and the stacks after a garbage collection. With -rocketmq, one broker of
// RocketMQ and its proxy play the scene too, without the failover.
//
// With the larger number, the median time from send to listener may be 1.5 times as long, and a failover 2 s longer.
// Each lite topic may take 1 KiB of live memory at the master and the proxy together. RocketMQ gets 10,000 lite
// topics.
//
// In `waves`, the shortest expiry lasts 1.5 s. After the last wave, live memory, files and tables may be 10 % larger
// than after the first. The commitLog does not count, nor do the parent's queues, the queue of expiries and the
// index, which retention removes with it. These and resident memory are shown and not judged. The lite topics expire
// while their members subscribe. An expiry leaves these subscriptions, so the members drop them afterwards. Before a
// measurement, the members receive and another group commits offsets. An idle proxy would keep its last reports, and
// an idle node its previous offsets.
//
// In `urgent`, a consumer works off the backlog in batches of 32. Each of 100 urgent messages must reach it within
// 100 ms.
//
// In `longlog`, a consumer group, a scrub and the slave read at the same time. The page tables of both storages are
// sampled every 10 ms, and must stay below 12 MiB. At the end, the two logs must be equal. It needs 24 GiB of disk.
//
// # Scenes with make targets of their own
//
// These scenes ignore -profile. `make delivery` plays the first three.
//
//	delayed        timers and levels of up to a minute, half of each, at an even rate on a master and two slaves. The
//	               master is killed after a third of them and changed by a promotion after two
//	waiting        one node is filled with messages that wait for hours, killed and stopped
//	transactions   a third each is committed, rolled back and left to checks; the master of three is killed halfway
//	retention      a group lives on disks that are much smaller than what is put into it
//	quotas         an account that sends ten times its quota does not slow another down
//
// The scene delayed has 1 million messages in DURATION=10m. All must be delivered and none early, with repeats only
// from the second before a change. Outside of the changes, a reader must have 99 % within 200 ms of their time. In
// waiting, 10 million messages wait. Memory must be flat, and the node ready within 3 s of each start. Of 100,000
// transactions, exactly the committed ones must be visible, once each. `make ci` takes fewer messages (-short), and
// allows 20 s more for each time (-slack).
//
// Lateness is the time from when a message was due until a reader of pkg/client had it. A change of the master lasts
// from the fault until the group is ready again; messages that were due from 1 s before it until 2 s after it are
// reported apart. Memory is anonymous resident memory. It is flat if the second half of the messages adds at most
// 24 MiB to the most that the first half took. A node is ready when it accepts writes, delivers, and counts all
// messages.
//
// In the scene retention, a sync master and two slaves have a tmpfs each, a quarter larger than maxLogSize (4 GiB).
// One slave is stopped. Producers put at -rate for -duration while a consumer group reads. Then the rate falls to a
// quarter and the slave is started again. Every put must get PUT_OK, at nine tenths of the rate or more. The group must
// read every message once and in order, and neither side may pause for 5 s. No disk may hold more than RETENTION.md
// asks room for, and the slave must start anew and get the master's bytes.
//
// In the scene quotas, a master, its slave and a proxy enforce rights. One account sends steadily and times each send.
// In every second phase a neighbour, in a process of its own, offers ten times its quota without waiting for answers.
// The scene compares the 99th percentiles of the two kinds of phases, for both protocols, over 15 pairs.
//
// The p99 may rise 1.5 times at most. The scene needs chrt.
package scale
