// Package register registers this node with RocketMQ's name servers as the broker's master, so that Java slaves find it without a change
// to their configuration.
//
//	the master  ─▶ for each name server: connect ─▶ 103 ─▶ 30 s ─▶ 103 ─▶ ...   on one connection
//	                                        ▲  lost, refused ──▶ backoff with jitter ─┘
//	no longer   ─▶ 104 ─▶ closed
//
// A name server removes a broker 120 s after the last REGISTER_BROKER (103), and at once when the connection closes.
//
// A registration has no topic that clients could use. Otherwise clients would send to this address and consume from it,
// where nothing serves them. It has two topics that a Java broker registers too: a name server of version 5 refuses a
// broker that registers exactly one, and without the second a slave that may act as master believes that it is alone.
//
// While this node is registered, clients find none of the broker's slaves either, as they ask the master's address first.
//
// With Options.Proxy the address belongs to a proxy, which does serve clients. Then a registration has the topics, and
// follows each change of them. No UNREGISTER_BROKER (104) is sent, and the connection stays for a while after the node
// has stopped leading: the next master takes the registration over, and a gap in the routes would make consumers drop
// their queues.
//
// RocketMQ's names: BrokerOuterAPI#registerBrokerAll and #unregisterBrokerAll.
//
// What this package does not do: it reads no routes, and does not look at what name servers say of other brokers.
package register
