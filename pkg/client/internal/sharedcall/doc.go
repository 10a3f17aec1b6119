// Package sharedcall lets the requests that come while a call is under way share the next call. A lone request never
// waits. A request that the shared call has not served goes alone afterwards, and so gets its own error.
//
// What this package does not do: it makes no call, and knows no protocol.
package sharedcall
