// Package share has calls that are made at the same time travel on one stream: gRPC's work for each call is most of what a small
// one costs.
//
//	caller ──▶ [ queue ] ──writer──▶ stream ──▶ server
//	   ▲                                          │
//	   └──────────── reader ◀── answers, in order ┘
//
// A caller who is alone and calls seldom makes its call by itself, as do all while no stream is open: no caller waits
// for one. The writer sends what is there once no caller is about to add more; it waits for nothing else. A stream that
// no caller has used for a while is closed, as is one whose server wants to stop.
//
// What this package does not do: it repeats nothing. What became of a call whose stream broke is for its caller to find out.
package share
