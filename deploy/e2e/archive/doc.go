// Package archive shows that a broker group comes back from a real S3 server after the loss of all its nodes, that
// consumers read what only the archive has, and what an archive costs.
//
// In the scene loss, RocketMQ's gRPC and classic clients for Java send and consume normal, ordered, delayed and
// transactional messages at a group of three. A topic is deleted, and the master is killed once. Then all nodes are
// killed, and their folders deleted. `tandemctl restore --archive` makes three folders:
//
//	to the end          a new group serves the same consumer groups, which must get every message that it has
//	to the end, again   RocketMQ starts on it, and serves its messages
//	to an earlier time  the deleted topic is back, with its messages
//
// At last the new group is lost too, and restored from its own archive. The first group's objects must not change.
//
// The loss comes shortly before an upload is due. At most 10 s of confirmed messages may be lost, and none that the
// status called archived. Delayed messages and open transactions must arrive. RocketMQ 5.3.3 must serve the normal
// and ordered messages.
//
// The scene refused gives a node wrong credentials, and a bucket that does not exist. Sends must work, and status and
// restore must give the cause and the remedy. No log or output of any scene may have a secret.
//
// In the scene history, three nodes keep two files of 128 MiB each of a topic with 100 queues and 5 GB of
// messages. Bodies have 64 KiB, and a gate before the server adds 50 ms to each request. These are its steps and
// their goals:
//
//   - a light classic client reads one queue of 100: 20 MB/s; at most twice its bytes are fetched.
//   - both Java clients read 5 GB from offset 0, through a kill -9 of the master: in order, without a hole.
//   - the bucket is frozen for 35 s: no offset passes an unread message.
//   - old messages fail: they come again, or become dead letters.
//   - a reset by time; a new group: it lands in the archive; it gets nothing from there.
//
// The scene cost has the classic Java client send to three pairs in turn: one without an archive, one with a folder,
// and one with a frozen bucket. Meanwhile it counts the requests of an idle group. It needs a quiet machine.
//
//   - sends with a folder as the archive: 0.85 of the rate without one.
//   - sends with a frozen bucket: 1.2 times the p99 at most.
//   - an idle group of three with a consumer: one request a minute at most.
//
// It has the load `send64` of the classic Java client, as in `make bench`, and shows the median of the rounds'
// ratios. Files have 64 MiB and `archive.interval` is 1 s, so that each round pays for its own uploads. The ratio of
// one round can be off by a third, so there are 21 rounds.
//
// The scene year starts a node twice beside a folder with 80,000 segments, and another beside an empty
// folder. The first may confirm a send at most 2 s later. A segment has four small messages, so a real one has a much
// larger index.
//
// `make archive` starts MinIO on loopback, or SeaweedFS with `S3=seaweedfs`. With `FAILING=2`, at least 2 % of the
// requests of the nodes and of `tandemctl` fail: with status 500, with status 503, or with a broken connection after
// they took effect.
//
// `SHORT=1` plays only refused and loss, with 13 s of load and an `archive.interval` of 1 s. It does not kill the
// master before, and has no ordered classic group, which waits about 30 s for its queues at a restored group.
package archive
