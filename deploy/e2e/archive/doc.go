// Command archive shows that a broker group comes back from a real MinIO after the loss of all its nodes.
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
// With -short the load is brief, the master is not killed before the loss, and no classic group is ordered.
package main
