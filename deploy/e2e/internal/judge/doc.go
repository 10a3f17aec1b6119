// Package judge keeps the history of a run, and says where it breaks what the manual promises.
//
// All harnesses share three rules. Fate says whether a message is lost, skipped, repeated, early or forbidden. Lane
// judges the order of a key, and Cursor the positions that the reader of a queue gets. The facts for these rules come
// in several forms, as harnesses can observe different things:
//
//	Journal    the lines that RocketMQ's real clients write; an Inventory adds what the queues have
//	Image      the queues of a node, beside the answers to numbered puts
//	History    all that happens in a simulated cluster
//
// A harness gathers the facts, and says what its scene excuses. The file finding.go lists the checks. A test fails
// for a check that no test expects to fail. The harnesses have these facts and checks:
//
//   - the clients' history (all that use `internal/steady`, such as `kubernetes` and `archive`): skipped, reordered;
//     the failed sends and the longest pause of each client.
//   - that history and the stored messages (`proxyfaults`): also lost, repeated, stored twice, uncommitted,
//     overlapping listeners, moved keys, retries, dead letters, resets and the reported lag.
//   - the answers to numbered puts or appends (`failover`, `ledgerfaults`, `demo`): lost, stored twice, misplaced,
//     stored although refused; readers that skip or repeat.
//   - delayed and transactional messages (`scale`, `failover`, `interop`): lost, early, stored twice, uncommitted.
//   - the answers to the sends of an overload or of bursts (sim): the confirmed share of the capacity, the light
//     producer's and the consumer's service, needless refusals; lost, stored twice, stored although refused as busy.
//   - what a crowd of slow consumers and the healthy clients beside it have got, and the proxy's heap (sim): failed
//     requests, late or skipped messages, needless closes, too much memory.
//   - the one-way sends of an account over its quota, and their queues (sim): lost, stored twice, not slowed down.
//   - all events of a cluster (sim): the checks that package sim lists.
//
// The loads that measure speed only count their messages. `parity` and the scenarios of `clients` compare what an
// application sees with RocketMQ or with a fixed result.
//
// # The history of a simulation
//
// Applications note their sends and deliveries, an operator notes changes, and a monitor notes the state of each
// broker group about once a second. Whoever plays the faults shows it the logs on the disks, and notes which node has
// prevailed with its own log and which copies were destroyed. Only the records that this has taken may be lost.
// Where the history leaves it open whether a promise held, it did.
//
// A message that retention has removed counts as stored. If it was not consumed, it is lost, unless the run has asked
// for `maxLogSize` or `strictRetention`, or has filled a disk. The cluster must then have counted it as removed, and
// its classic consumer must not have passed it while it was there. With an archive, only a recorded gap and the end of
// a topic's retention remove a message, unless it is of a lite topic.
//
// A lite topic may expire with unconsumed messages if its group has neither an offset nor a subscription there. The
// members of lite groups note their applications' wishes, their calls, their notices and the answers to their receives.
//
// What this package does not do: it calls no node, and waits for nothing.
//
// # What the simulation excuses
//
// A bound counts from the last change of a fault that concerns the group or the client. A fault of another broker
// group, of a witness, or of a slave that the master does not need restarts no group's clock. These things are not
// demanded:
//
//   - a message that the winner of a forced promotion lacked, or that the loser stored. Reason: the manual allows
//     that loss.
//   - a record of which more than `ha.required` copies were destroyed, by an empty folder or, where the run has asked
//     for `ASYNC_FLUSH`, before a flush. Reason: the manual allows that loss.
//   - an acknowledgement, a reset or a new group's start, from 12 s before the last copy that the winner, the
//     restored folder or an old copy that has gone on as a master has. Reason: tables are copied asynchronously.
//   - an acknowledgement or a change of a lite subscription that an old copy of a node lacks, if it has met no peer.
//     Reason: it may stand in for a master.
//   - an acknowledgement, or without failover a change of a table, that its leader has had for less than 7 s before a
//     fault. Reason: offsets are saved every 5 s.
//   - a change of a table or an account that had not reached all nodes before a forced promotion. Reason: the manual
//     allows that loss.
//   - a message between the old and the new offset of a forward reset, or before the time of an unanswered one.
//     Reason: the operator has asked for that.
//   - one attempt of a dead letter for each receive that got no answer. Reason: a lost answer counts in RocketMQ too.
//   - the place in the order of a dead letter, or of a message that a reset has passed. Reason: its queue has gone
//     on.
//   - the order of a lite message that its member begins after the invisible time, once retention has removed it.
//     Reason: it cannot be handed out again.
//   - one member in an ordered queue, after the invisible time, after 30 s under a fault, or beside a second master.
//     Reason: leases and locks expire.
//   - the same after 10 s, near a reset or in an episode that may truncate the log. Reason: old handles finish
//     nothing.
//   - the same when the loser of a promotion returns with a reset that only it had. Reason: the winner takes the
//     reset over.
//   - the priority of a retry, or of a message that is under 1 s old, is in a lost answer, or whose queue waits for
//     the archive. Reason: it may not be ready.
//   - priorities for 10 s after a silent leader has returned. Reason: it leases messages to requests that the proxies
//     have given up.
//   - the priority of a message while a promoted master lacks it. Reason: only a later promotion brings it back.
//   - priorities across two answers while a slave acts as master, or two nodes lead. Reason: the node may lack the
//     message.
//   - the count of messages that were removed before a reset. Reason: a reset clears the count.
//   - the delivery and the count of messages that the loser of such a promotion removed first by retention, unless
//     the group had passed them before that. Reason: the winner takes over the offsets, but not the count.
//   - the order of a lite message that this loser had removed before a later one was consumed. Reason: the winner may
//     still have it, and delivers it late.
//   - the count of messages that have expired in the archive before or while there were two masters. Reason: the
//     loser may have counted them.
//   - a commit after a checker's wrong rollback, once retention has removed the message. Reason: the manual says so;
//     RocketMQ needs the message in its log too.
//   - a retry once an archive has a gap. Reason: the gap may have taken it.
//   - sends while more machines have failed than the layout bears, or two masters have the same epoch. Reason: the
//     manual says that they fail.
//   - sends while a forced node has a fault; without failover, any promoted node. Reason: no election replaces it.
//   - service through a master, a needed slave or a proxy whose disk takes over 130 ms, or that starves. Reason:
//     calls time out, but nothing fails over.
//   - service for each client while faults last that have touched all proxies, or more nodes than the layout bears.
//     Reason: a node that was away may lack topics.
//   - service for the clients of an overload, if a machine with a proxy falls silent meanwhile. Reason: the load is
//     over before they would leave that proxy (deploy/docs/concepts/failover.md#what-clients-notice).
//   - an unnoticed restart or loss for classic clients with `classic.routes: local`. Reason: the manual says that
//     their sends can fail.
//   - an unnoticed isolated slave, for a client that starts, or after 2 minutes. Reason: a known limit
//     (services/proxy/docs/GRPC.md#who-can-stay-at-an-isolated-proxy): the slave may be the last
//     node.
//   - a pause below 3 s while a group is reset, changes its members or waits for an ordered retry. Reason: the client
//     waits by itself.
//   - a pause below 3 s in a lite topic that may have no subscriber, or whose last batch is unfinished. Reason: no
//     member can get its message.
//   - a pause below 3 s for consumers of delayed or transactional messages. Reason: the judge counts from the send.
//   - messages and changes that are newer than the restored folder on which a group starts. Reason: the manual allows
//     that loss.
//   - service for consumers while the master cannot reach the archived range, and for a minute afterwards; one
//     consumer of the newest messages must be served. Reason: their next message may be in the archive.
//   - service at the main site during a `site-split`, and anywhere after a fault in the middle of a switch, until
//     that is healed. Reason: a site may be fenced, or may have handed the master over.
//   - a restore without `--epoch`, once a node of that log was promoted without a handover. Reason: the archive may
//     have two histories; a promoted standby explains the question only for times between the last shared point and
//     its own first one.
//   - a restore whose only known point lies in a log that a promotion has given up. Reason: the new history has no
//     point until its master has written one.
//   - a change of accounts between an export and its import with `--replace`. Reason: the operator has asked for
//     that.
//   - service after a mishap in a read from the bucket, for a consumer that is behind the local log or was just
//     moved. Reason: its next message is in the archive.
//   - service for 30 s for a classic Java client whose name server and whose route's address both have a fault, if it
//     gets no answer or has one topic. Reason: it asks one name server in a round, and stays with one that takes
//     connections.
//   - the same for a Go client that has as many topics as name servers, if the one with the fault answers. Reason:
//     the manual says so; it would take that route from RocketMQ too.
//   - on an ordinary day, a Java producer's sends for 33 s after the second silent name server in a row that it has
//     asked. Reason: the manual says so (deploy/docs/concepts/failover.md#what-clients-notice); no server reaches it.
//   - service while a listener works, and 15 to 30 s after a change of the members; 80 s in an orderly classic group.
//     Reason: leases and locks must expire.
//   - service for 30 s after a classic client has paused a queue for a reset, and in a new queue for 50 s. Reason:
//     the client waits for its timers.
//   - service and single deliveries for 50 s after the routes of a classic group with several members have got other
//     queues. Reason: each member divides the queues by its own route.
//   - service for 2 minutes in an ordered gRPC group, after a member with an old SQL92 filter has crashed. Reason: it
//     might still want the next message (deploy/docs/concepts/consumers.md). No message is excused.
//   - a transaction whose checker has wrongly answered "rollback" after 35 s or under a fault, unless its commit met
//     no fault. Reason: the safeguard lasts 36 s.
//   - a message that was sent before its deleted topic was created again. Reason: the operator has asked for that.
//   - a resent dead letter whose copy retention has removed. Reason: its group may have been away.
//   - that a running group omits the backlog of a topic that was deleted and created again. Reason: a crash can
//     interrupt the deletion, and the judge does not tell that case apart.
//   - a single copy across broker groups, or after retention has removed the first copy. Reason: each broker group
//     finds repeats in its own log.
//   - that an acknowledgement behind an unfinished message outlasts a forced promotion, a restore or an emptied disk.
//     Reason: only the offset may be left.
//   - a reset that has not reached all nodes. Reason: the command names those nodes.
//   - that a `latest` group omits the last 15 s, or a message that was sent twice. Reason: a new master's last
//     messages may not be readable yet.
//   - a message that a broadcaster or an `earliest` group lacks, once retention has removed it. Reason: the judge has
//     no count for these consumers.
//   - a bound for an `earliest` group, or for each single member of a group that shares its messages. Reason: a
//     member may rightly get nothing; the ordinary day bounds the wait of each message.
//   - service at the last node while a slow disk or a starving machine makes calls time out. Reason: a slow master
//     does not count as lost.
//   - a change of an account everywhere sooner than 30 s. Reason: a dead connection must fail first.
//   - that a process survives a failure of its disk. Reason: it ends on purpose.
//   - an unread lite message that has expired while its group had no certain offset or subscriber there. Reason: the
//     manual says so.
//   - an acknowledgement in a lite topic whose expiry a promotion has lost. Reason: a known limit
//     (services/configsync/docs/COORDINATOR.md#who-can-get-messages-again).
//   - an unread lite message that age has removed while its group had no offset and no lasting subscriber there.
//     Reason: nobody waits for it.
//   - the count of removed messages in a lite topic that has expired. Reason: the count expires too.
//   - that count in a lite topic without an offset, unless one leader has seen the removal while the group
//     subscribed, or has then served the lite topic's only group, which subscribes by name. Reason: the messages may
//     be older than the group.
//   - an unread lite message before the start of an offset option or a reset, also of one that has failed. Reason:
//     the caller has asked for that.
//   - the effect of such a move, unless the cluster stays healthy for 7 s. Reason: a client's move waits only briefly
//     for the slaves.
//   - a subscription until the next list, after a promotion without a handover, an emptied disk, a restore or a
//     deletion. Reason: only the client still knows it.
//   - the same if it was made under a fault, and the leader changes or there are two broker groups. Reason: only its
//     proxy may know it.
//   - `withheld` at a broker group that was added after the receive has begun, or after the member's last list.
//     Reason: behind a balancer, the proxy that receives may not know the subscription.
//   - a subscription or its end, if a list or a failed call that says otherwise may have arrived later. Reason: the
//     client's calls have no order.
//   - `withheld` and `unnotified` at a proxy with a fault, and for 20 s after a fault that concerns clients. Reason:
//     `client-stalls` bounds these times.
//   - `withheld` and `unnotified` for a subscription from before all of several broker groups were down at once, until
//     the next list. Reason: no group can tell what the member has given up (services/configsync/docs/COORDINATOR.md).
//   - `withheld` for 20 s after a batch that was lost or not acknowledged; for push consumers 50 s, also after a
//     fault. Reason: the batch must expire.
//   - `withheld` for 50 s after a failover, if a member had held a batch of that lite topic for 5 s. Reason: a known
//     limit (deploy/docs/concepts/known-limits.md#delays-and-duplicates): its listener may still work.
//   - an unsubscription under a fault, after a forced or asynchronous promotion. Reason: the promoted node may have
//     been away.
//   - the order of a replay between a retired broker group and the new home of a lite topic. Reason: the retired
//     group still runs.
package judge
