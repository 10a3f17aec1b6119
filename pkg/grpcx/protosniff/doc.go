// Package protosniff reports callers of a plain-text gRPC port that do not speak gRPC: a browser, a TLS client, a RocketMQ
// broker. gRPC itself closes such connections without logging anything.
//
//	raw conn ─▶ Credentials.ServerHandshake ─▶ conn whose first 24 bytes are held against the HTTP/2 preface ─▶ gRPC
//	                                                     └── differ: report(raw, why), once
//
// What this package does not do: it refuses and delays no connection. It says nothing of a connection that closes before 24 bytes
// have come, as a port check's connection does. Failed TLS handshakes are reported by package grpcx.
package protosniff
