// Package run plays the scenarios of RocketMQ's official clients against Tandem's binaries, and compares
// proto/apache with the descriptors of the Python client. ../README.md says how to run it.
//
// With RIGHTS=1 each client has one account for its producers and one for its consumers, with the least grants
// (services/proxy/docs/RIGHTS.md#the-least-grants). The run also fails if a proxy has denied anything that no
// scenario has asked for, has not logged a wrong secret, or has logged a secret.
//
// A run with Python also compares proto/apache with the descriptors in that package: names, numbers, types and
// presence of all messages, enums and calls, except four calls that RocketMQ does not implement either.
//
// # Layouts
//
//   - one: one proxy before a synchronous master and its slave.
//   - two: two proxies behind one address, which take the calls in turn, also one connection's calls.
//   - brokers: the same before two broker groups.
//   - restarts: two proxies behind one address; the one with the clients gets SIGTERM every few seconds. With brokers
//     the group has three nodes, and its master changes. Runs steady, push, fifo, share and tx-commit. With separate
//     services, the classic Java client 5 takes part too.
//   - failover: two proxies before a group of three, whose master is killed. Runs only the scenario of that name.
//   - nginx-grpc, nginx-stream, haproxy-http, haproxy-tcp: two proxies behind a real relay, with the files in relays/.
//     Java 5.2.2 and Node run the jobs, send-receive and tx-check. The relay is reloaded when a job-fifo has begun.
//
// # Scenarios
//
// Each scenario passes under its condition:
//
//   - send-receive, push: 200 messages come once each; the simple consumer also compares tag, keys, properties and
//     body.
//   - tag-filter, sql-filter: 40 and 10 of 60 messages come.
//   - fifo, fifo-retry: three message groups come in order, also when one message fails once.
//   - three-topics: a producer for three topics starts 8 times.
//   - delay-time, recall: messages come on time, 3 s late at most; a recalled one does not, and a late recall is
//     refused.
//   - tx-commit, tx-rollback, tx-check: a message comes only after its commit; without an outcome the server asks and
//     obeys.
//   - invisible, change-invisible: an unacknowledged message comes again after 10 s, or the changed 5 s, as attempt
//     2.
//   - retry-dlq: a failing listener sees three attempts, then the message is a dead letter.
//   - share, restart, new-group: two consumers share 400 messages; a consumer goes on where it stopped; a new group
//     gets a young topic's old messages.
//   - steady: 20 s of sends, receives and acknowledgements have no error and no repeat.
//   - job-simple, job-push, job-fifo: a job of 150 s runs once, although another member asks for messages. In an
//     ordered group the next message follows it.
//   - job-blocking, job-blocking-fifo (Node): the same for a job that blocks the event loop. The push consumer's takes
//     100 s, as RocketMQ too forgets a consumer without heartbeats after two minutes.
//   - tls: Java clients with TLS and with plain text use the same port.
//   - batch, send-kinds (classic): batches, and async, one-way and compressed messages come once each.
//   - delay-level, broadcast, request-reply, assignment (classic): levels come on time; two consumers get all; ten
//     requests get their replies; a consumer that asks for its queues pulls them.
//   - trace (classic): the records of a send and of its consumption come from RMQ_SYS_TRACE_TOPIC.
//   - failover (C++): a producer and a push consumer pass through the kill of the master, and a second member and
//     another group start before there is a new one. Both groups get every confirmed message, and the process lives.
//   - admin: 30 commands of mqadmin print the right thing and do it, among them a reset of a running consumer; with
//     rights also the ten for users and ACLs.
//   - priority-order, priority-push, priority-overtake: the most urgent message comes first, also past a backlog.
//   - priority-retry, priority-factor, priority-type: a retry keeps its priority; priority.factor=0 lets levels take
//     turns; the wrong type is refused.
//   - lite-push, lite-simple, lite-many: a member gets its own lite topics in order, and no others.
//   - lite-shared, lite-groups, lite-wildcard: two members never work side by side; each kind of group gets its
//     messages.
//   - lite-exclusive, lite-rewind: a later subscriber takes over; in the layout one, the earlier one learns that at
//     once.
//   - lite-offsets, lite-suspend, lite-dead-letter: each offset option works; a suspension uses no attempt; a dead
//     letter does not come back.
//   - lite-refusals: wrong names, a full quota and, in the layout one, a wrong group get RocketMQ's codes.
//   - priority-stored, lite-stored (classic Java): the record has RocketMQ's queue and properties.
//   - err-topic, err-name, err-body, err-delay, err-type: the client or the proxy refuses within 10 s, for the right
//     reason.
//   - err-secret, err-right (with rights): the same for a send with a wrong secret, and for one without Pub, whose
//     error has the command that grants it.
//
// Rust runs send-receive, tag-filter, err-secret and err-right. Go runs those, push, sql-filter, fifo, fifo-retry,
// delay-time, recall, tx-commit, tx-check (beside a second producer, which must not be asked) and retry-dlq. Each
// client runs those scenarios of priorities and lite topics that features.go lists for it. The programs are in
// deploy/e2e/clients/programs; those for Go are modules of their own.
//
// The clients of the classic protocol run in all layouts but restarts and the relays. They reach two proxies through
// a balancer of connections, and each of two broker groups at an address of its own. They run these scenarios:
//
//   - classic-5.3.3, classic-4.9.7 (Java): all that the client has calls for.
//   - classic-4.4.0 (Java), which sends to the port two below the route's port: push, batch, send-kinds, fifo,
//     delay-level, tx-commit, tx-check, retry-dlq, err-body.
//   - classic-go-2.1.2, and classic-go-2.1.3, a commit of December 2025 before that release: 4.9.7's scenes but
//     send-receive, send-kinds, tls and trace; and pull, whose consumer does not sign its requests for routes.
//   - classic-cpp-0.4.4, the C++ library in PyPI's rocketmq: send-receive, push, tag-filter, batch, send-kinds, fifo,
//     delay-level, retry-dlq, restart, broadcast, err-topic, err-secret, failover.
//   - mqadmin-5.3.3: admin.
//
// `make ci` runs a choice of scenarios with Java 5.2.0, Python, Node, Go, classic-5.3.3, classic-go-2.1.2 and mqadmin
// in the layout two, where one proxy is in a broker, and with rights.
package run
