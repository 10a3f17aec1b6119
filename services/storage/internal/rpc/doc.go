// Package rpc has the gRPC services of a storage, and the client through which it calls its peers.
//
// A handler checks the request field by field, calls the package that does the work, such as store or mastership, and
// translates the answer. It returns errdefs errors; the interceptors of pkg/grpcx make codes and details of them. No
// reply exceeds the limit that the server was given: lists have pages, reads stop before it, ranges are streamed.
//
// Sends takes the groups of sends that proxies pass on, as SendService or by a function call. InProcess adds the reads
// for the proxy of this process, with Go values (node.InProcessStorage). Lanes serves the reads that come on lanes.
//
// What this package does not do: it decides nothing, and keeps no state beyond a call or a session of sends.
package rpc
