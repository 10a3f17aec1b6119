// Package pauses measures what applications notice of a restart or a fault: failed sends, and the longest pause of
// producers and of consumers.
//
// Each scene is played on three new machines with host names of their own, in a namespace. Twelve clients each of the
// classic Java, the classic Go and the gRPC Java library run with their default settings. The setups are Tandem in both
// forms, with the manual's address list or behind HAProxy, and for comparison a real RocketMQ.
// HAProxy reads deploy/config/haproxy.cfg.
//
// With a list of addresses, a restart must fail no send and pause no client for over 3 s. Among brokers, the same
// holds for classic clients at a slave's fault. The scene `storage-crash` may fail no send, and `quick-restart` may
// pause sends for 4 s. Behind the shipped HAProxy file, a silent machine may pause them for 7 s.
//
// `make pauses SETUPS=rocketmq` plays the setup for comparison.
package pauses
