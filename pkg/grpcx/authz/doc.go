// Package authz decides who may call what in one process, by the accounts of package rights.
//
// A Guard holds the cluster keys and the present document. As grpcx.ServerOptions.Guard it reads the right that each
// method declares in its proto (tandem/authz/v1/right.proto), and refuses a service with a method that has none.
//
//	call -> identity, Super, node -> decoded -> rights on the names in the request -> handler (From) -> was it checked?
//
// A Caller is who makes a call. Handlers get it by From, and other protocols make one by Guard.NewCaller. It follows
// the document: after a change, its next check finds the account again. Where no rule is in question the Caller is
// nil, which allows everything.
//
// The default mode, Protected, has no accounts, but only the two built-in rules of protected.go. They hold in mode
// audit too, where any other denial is counted and logged, and the call is served.
// Without a document only nodes and root pass.
// A new document ends the streams that have lost their account, their secret or a right. Streams of nodes last until
// one side ends them.
//
// What this package does not do: it does not fetch or save documents, and does not compare their versions. Quotas and
// denials are counted per Guard, not per cluster.
package authz
