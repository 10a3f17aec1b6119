// Package adminapi implements tandem.admin.v1, in which one call acts on the whole cluster. Each proxy serves it, and
// tandemctl runs it in its own process where no proxy does.
//
//	call -> guard: the right in the proto -> serve: admission, time -> admin.Cluster.For(broker, caller) -> nodes
//
// The proxy calls the nodes with the cluster key, so safety checks see everything. Package admin leaves out of its
// results what the caller may not see. Within tandemctl the caller is nil, and the nodes check the user's credentials.
//
// What this package does not do: it has no rule of its own. It converts requests, results and errors, makes pages,
// and warns of requests that succeed although they look mistaken.
package adminapi
