// Package brokertest runs a real broker within the tests of an application, on Linux and macOS.
//
//	func TestOrders(t *testing.T) {
//		t.Parallel()
//		broker := brokertest.Start(t)
//		// RocketMQ's clients use broker.Endpoint. Tandem's Go client uses broker.Storage and broker.ConfigSync.
//	}
//
// Each broker has free loopback ports and a temporary folder of its own, so tests may run in parallel. It has the
// defaults of the program broker, except for smaller files. So it creates topics and consumer groups at their first use.
//
// What this package does not do: it starts no slave, and injects no fault. The package pkg/client/clienttest has fakes
// that fail on demand, and `tandemctl playground` starts a replicated broker group.
package brokertest
