// Package ledgertest runs a real ledger within the tests of an application, on Linux and macOS.
//
//	func TestBank(t *testing.T) {
//		t.Parallel()
//		client := ledgertest.Start(t)
//		// Several replicas may share the client. client.Addresses() serves further clients.
//	}
//
// Each ledger has one member, with a free loopback port and a temporary folder, so tests may run in parallel.
//
// What this package does not do: it injects no fault. `tandemctl playground --ledger` starts three members.
package ledgertest
