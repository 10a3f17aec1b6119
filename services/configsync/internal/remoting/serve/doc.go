// Package serve answers Java slaves as a Java master would: the four tables in RocketMQ's JSON, and what else its slaves ask.
//
//	21 43 45 201    the table, with its version, in one answer        402   an empty map
//	906             addresses of this node and its storage's end      28    a name, for mqadmin clusterList
//	others          code 3
//	one-way requests and answers: counted, no answer
//
// A Java slave deletes all entries that an answer lacks, and writes an answer with delay offsets to its file unchecked.
// So only a writable master answers with tables, and only with complete ones. Any other node answers code 1, which
// leaves the slave's table unchanged. So does a master whose table is empty although a broker's never is.
//
//	connection ─▶ frame ─▶ answer ─▶ frame ─▶ ...        one frame at a time, so one answer at most is held per connection
//	    │           └─ wrong lengths, broken header, TLS, HTTP: counted by reason, closed
//	    └─ beyond MaxConns: closed                        silent for Idle: closed
//
// Headers are bounded, bodies of requests are skipped and never kept, and a table is turned into JSON once per version, however many
// slaves ask for it.
//
// RocketMQ's names: AdminBrokerProcessor#getAllTopicConfig and its siblings; both its remoting servers, with the VIP port.
//
// What this package does not do: it has no role of its own, pages nothing (5.3.3 and before do not), serves no messages,
// and checks no credentials of its callers.
package serve
