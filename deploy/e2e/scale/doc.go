// Command scale shows what a node does beside very many waiting clients, and under more load than it can carry.
//
//	pulls      one node holds 200,000 parked pulls of 2,000 broadcasting consumers
//	receives   one node holds 100,000 idle receives of 1,000 gRPC consumers in 50 groups
//	clients    three nodes get twice the sends of 1 KiB that they can carry, from 2,000 clients that also pull
//	large      the same with bodies of 4 MiB from 64 clients
//	lite       three nodes serve 100,000 lite topics to 100 members, and then lose their master
//	waves      ten waves of 100,000 lite topics come and expire on one node
//	urgent     urgent messages pass a backlog of a million on one node
//
// In the first four scenes each process has the memory limit that the Helm chart gives it, by a cgroup. Files are
// in the folder for temporary files, which should be on a disk.
//
// In the first two scenes a steady sender with a live consumer is timed before the clients come, and then for longer
// than a request waits. No send may fail, and its p99 may double at most. With -rocketmq, both scenes are also played
// on RocketMQ, and a p99 that is no worse than RocketMQ's holds too. The waiting clients are a process of their own.
// At the end one message has to wake each consumer or group, which shows that the requests were waiting.
//
// In the next two, the processes of each node share half a core, and the log has maxLogSize. The best rate is the
// highest that the same clients reach with several numbers of sends under way. Then they begin twice as many sends a
// second for -duration, whether or not they get answers. A send counts if it is confirmed within 3 s, which is the Java
// client's timeout. The clients stay at the first master's proxy.
//
// The scene lite is played with 100 lite topics and with the full number, each time on new servers and with the same
// number of messages. Live memory is the heap and the stacks after a garbage collection. With -rocketmq, one broker of
// RocketMQ and its proxy play the scene too, without the failover.
//
// # Scenes with make targets of their own
//
// These scenes ignore -set and -profile. `make delivery` plays the first three.
//
//	delayed        timers and levels of up to a minute, half of each, at an even rate on a master and two slaves. The
//	               master is killed after a third of them and changed by a promotion after two
//	waiting        one node is filled with messages that wait for hours, killed and stopped
//	transactions   a third each is committed, rolled back and left to checks; the master of three is killed halfway
//	retention      a group lives on disks that are much smaller than what is put into it
//	quotas         an account that sends ten times its quota does not slow another down
//
// Lateness is the time from when a message was due until a reader of pkg/client had it. A change of the master lasts
// from the fault until the group is ready again; messages that were due from 1 s before it until 2 s after it are
// reported apart. Memory is anonymous resident memory. It is flat if the second half of the messages adds at most
// 24 MiB to the most that the first half took. A node is ready when it accepts writes, delivers, and counts all
// messages.
//
// In the scene retention, a sync master and two slaves have a tmpfs each, a quarter larger than maxLogSize (-size).
// One slave is stopped. Producers put at -rate for -duration while a consumer group reads. Then the rate falls to a
// quarter and the slave is started again. Every put must get PUT_OK, at nine tenths of the rate or more. The group must
// read every message once and in order, and neither side may pause for 5 s. No disk may hold more than RETENTION.md
// asks room for, and the slave must start anew and get the master's bytes.
//
// In the scene quotas, a master, its slave and a proxy enforce rights. One account sends steadily and times each send.
// In every second phase a neighbour, in a process of its own, offers ten times its quota without waiting for answers.
// The scene compares the 99th percentiles of the two kinds of phases, for both protocols, over -rounds pairs.
package main
