// Command archive shows that a broker group comes back from a real S3 server after the loss of all its nodes, that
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
// The scene refused gives a node wrong credentials, and a bucket that does not exist. No log or output of any scene
// may have a secret.
//
// In the scene history, three nodes keep two files each of a topic with 100 queues and -megabytes of messages. A gate
// before the server adds 50 ms to each request. A light client reads one queue. Then both Java clients read all of
// them in order, while the master is killed and the bucket is frozen. Some old messages of another topic fail.
//
// The scene cost has the classic Java client send to three pairs in turn: one without an archive, one with a folder,
// and one with a frozen bucket. Meanwhile it counts the requests of an idle group. It needs a quiet machine.
//
// The scene year starts a node beside a folder with -segments tiny segments, and another beside an empty folder.
//
// The server is MinIO or SeaweedFS. With -failing, a share of all requests of the nodes and of tandemctl fail.
//
// With -short only refused and loss are played. The load is brief, the master is not killed before the loss, and no
// classic group is ordered.
package main
