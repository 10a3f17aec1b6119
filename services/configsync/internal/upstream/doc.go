// Package upstream decides whom a slave's tables follow: a RocketMQ broker or the leading peer.
//
// What this package does not do: it transfers nothing (see remoting/follow and syncer).
package upstream
