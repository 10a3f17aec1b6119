// Package grpcv2 serves apache.rocketmq.v2.MessagingService: it checks requests, translates messages, and chooses the
// codes and settings that RocketMQ's clients understand.
//
// Every call is answered from its request, its headers, the tables and the coordinator, never from what the client said
// before. Receipt handles, transaction ids and recall handles name their broker group and hold at every proxy. The only
// memory of a client is its open Telemetry stream, over which transactions are checked; where it is at this proxy, its
// request timeout also shortens a receive that names no polling time. Lite consumers are the exception: see lite.go.
//
// Each call is verified by its own signature, and checked against the right that rights.go declares for its method.
package grpcv2
