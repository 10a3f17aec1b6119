// Package sim plays a whole cluster under faults, on a simulated network, disks and clock, and checks what the manual
// promises. `make simulate` plays many seeds by the command in run. It leaves the test program in bin/,
// which plays one seed with its timeline:
//
//	bin/sim.test -test.run Seed -seed 7 -layout witness -form broker -duration 10m
//
// The real programs (package world) serve applications (apps) over TCP in memory (simnet), all in one testing/synctest
// bubble. A run is a row of episodes. Each begins with a healthy cluster, adds up to four faults, heals them in any
// order, and waits until the status reports no problem. Meanwhile an operator changes tables and accounts, resets
// groups, promotes nodes and replaces machines, and a monitor checks that groups and clients are served where the
// layout must bear the faults. At the end the logs are read, and package judge accounts for each message. One run in
// three first loses a machine for good.
//
// The judge sees the log on each disk once a second, and before each truncation and each loss of power. So it knows
// exactly which records a promoted node lacked, and which copies a fault has destroyed.
//
// Results are kept in `bin/simulate/`, and the same command goes on where it was interrupted, until the code changes.
// A failed run prints its seed, its faults, and the file with the lines of all nodes and clients on one timeline. CI
// plays each layout and form with one fixed seed, and with `FORCED=1`, which fails a series that has played no forced
// promotion.
//
// On one core of a virtual AMD EPYC, the simulation is about 15 times as fast as real time for five brokers or for
// the layout `standby`, and 68 times for an asynchronous pair of brokers.
//
// The seed chooses the faults, their targets and their times. With the runtime of package replay it chooses all else
// too, so a program mostly plays the same history for a seed again. On an unchanged Go a seed plays nearly the same
// faults again, but not the same history.
//
// That is the case with REPLAY=0, or with another Go than 1.27. The faults and conditions with a star are then left out.
//
// # What a run plays
//
//   - `LAYOUT`: `3` or `5` nodes; a pair with a `witness`; two pairs that are each other's witness (`mutual`); a
//     `sync` or an `async` pair; three nodes and a `standby`.
//   - `FORM`: `broker`, or `services` with two separate proxies; both by default.
//   - outages: `kill`, `terminate`, `freeze`*, a loss of `power`, a `blackout` of all machines; services return in
//     any order.
//   - failovers: a `crash` or a `silence` in a settled group; a `false-death`, in which a firewall rejects
//     connections to a living master.
//   - a `new-master` loses power, alone or with all machines, before it has flushed what precedes its epoch.
//   - a `last-change`: slaves are killed, a topic is created, and the master is killed; the slaves return first.
//   - links: `isolate`, `one-way`, one cut `link`, `slow` links, `reset` connections.
//   - disks: `full`, `read-only`, `slow-disk`*, `hang`*; a folder or its `commitlog/` comes back `empty`.
//   - busy machines: goroutines wake up `late`*.
//   - the archive's bucket: calls that are refused, lost, late, slow or repeated; lost and late answers; outages.
//   - forced promotions: `force`, after any other fault: the master is lost, or goes on as a second master.
//   - `lost-retries`: an asynchronous slave is promoted that has failed messages, but not their retries.
//   - disasters: lost sites, drills, switches, clones, wrong clocks, a missing archive, restores.
//   - the archive's rules: `slow-tables` while a point is taken.
//   - the operator's steps: `promote`; a `rolling` restart; a slave or a witness at a `new-address`.
//   - the operator's changes: topics, groups, accounts and resets.
//   - applications: normal, ordered, delayed and transactional messages in both protocols; retries, dead letters,
//     broadcasting.
//   - clients: the classic Java and Go clients and the gRPC Java client, with their routes, heartbeats and retries.
//   - consumers, by seed: several members that leave and crash; locks; gRPC push consumers; tag and SQL92 filters;
//     slow listeners.
//   - producers, by seed: batches, bursts; slow local transactions, two producers, a checker that is sometimes wrong.
//   - changes in use, by seed: more and fewer queues, also with lag; changed and deleted groups, a deleted topic,
//     resent dead letters.
//   - broker groups, in `mutual`: the second one is added (seeds 3, 6, 9) or retired (seeds 1, 4, 7) before the
//     second episode.
//   - priorities, lite topics: shared, exclusive and wildcard groups whose members subscribe concurrently, suspend,
//     crash and leave; a classic producer without a queue selector.
//   - lite topics, by seed: push consumers, offset options, absences, backlogs; 7 or 17 lite topics; expiry after
//     60 s; a second group on one parent.
//   - lite changes, by seed: resets; resent dead letters; changed queues and attributes; a deleted lite group or
//     parent.
//
// With an odd seed, a run of three minutes or more ends with `jobs`, unless it has retention. Simple and push consumers
// work on one message for 1 to 3 minutes. Half of them block meanwhile, as in Node.js, a push consumer for 110 s at most.
// Half of them are behind a relay that closes its connection after each call. No other member may get such a message
// (`repeated`), and its acknowledgement must succeed.
//
// A run has the product's defaults unless its seed asks for a setting. The checks excuse only what it has asked for, so
// an unsafe default fails them. One run in four asks for `ASYNC_FLUSH`. Only the layout `async` names a master's role,
// and none names `ha.required`.
//
// Every seventh seed (6, 13, 20) limits the rate at which slaves and standbys catch up.
//
// Every third seed (2, 5, 8 and so on) enforces rights. Every fourth (4, 8, 12) has retention by a small `maxLogSize`.
// Without a standby, every eighth (3, 11, 19) has a `fileReservedTime` of 90 s, and a fourth of those (27, 59) also
// `strictRetention`. With retention the masters' logs are transcribed during the run, so that the judge still knows
// each message that was stored, and one consumer is so slow that it reads where files are due.
//
// Every fifth has `classic.routes: local`. The summary counts how often the runs have met each case that depends on
// the seed.
//
// Three runs in four archive into a bucket, which refuses, loses, delays and repeats calls during the episodes. About
// every 20 s, and at the end, each group is restored from the bucket to the end and to a time. The judge compares the
// folders with all logs that the nodes' disks have had. From three minutes on, such a run also has slow tables,
// and with an even seed the hours of expiry last seconds. An auditor judges each gap and each deletion.
//
// The bucket speaks S3. Its trouble comes on top of any `FAULTS`, and excuses a stall only for a consumer that is
// behind the local log. Where an hour of expiry lasts 2 s, topics have retentions of their own. With a small
// `maxLogSize`, consumers stay away, and resets go back, beyond the local log. They must get every message from the
// archive, unless it has expired, or lies in a gap or a lite topic.
//
// In one run of three all processes export spans, and each trace is checked at the end.
//
// # Distance
//
// For each seed and layout, one form is near and the other one is far. `DISTANCE=near` or `far` makes all runs alike,
// as does the flag `-distance` of `bin/sim.test`. A near run has round trips of 0.2 to 0.6 ms, no limit on rates, and
// the bounds that this page names. In a far run the seed chooses these conditions, which count as no fault:
//
//   - Round trips take 1 to 5 ms within a site. One of three nodes is up to 80 ms away.
//   - A witness, the other pair of `mutual`, a standby, separate proxies and the clients are up to 150 ms away.
//   - A link between two sites' machines carries 5 or 25 MB/s. Its connections share a buffer* of 256 KiB.
//   - A sync* takes up to 20 ms.
//   - The configurations mostly have host names. A service's lookup takes up to 6 s, from the start or from the
//     cluster's first healthy moment on.
//
// Unless it has retention, limits catch-ups or has an overload or a crowd, a far run ends with two loads beside the
// other applications:
//
//   - `rush`: A classic producer makes 200 asynchronous sends a second to one queue. Meanwhile the proxies' connections
//     are reset, or the master hands over, crashes or has a false death. Only the last may fail a send, and none that
//     begins after its end (`noticed`). A message that got SEND_OK or FLUSH_SLAVE_TIMEOUT must be in the queue (`lost`),
//     once (`stored-twice`) and in its order (`reordered`).
//   - `backlog`: A classic consumer catches up with up to 512 queues, or with 115 MB. No pull may fail, and each message
//     may cross the link to the proxy only once. The consumer has the link's time for the bytes, and 1.2 round trips for
//     each eight pulls (`client-stalls`).
//
// Only these bounds grow in a far run:
//
//   - A broker group's pause after a `crash`, a `silence` or an ordinary step grows by 10 round trips between its nodes,
//     4 to its witness, and 22 syncs. A switch of sites gets 10 round trips to the standby, and 22 syncs.
//   - The 3 s of `noticed` grow by 4 round trips on the whole way from a client to a slave, and 2 syncs.
//
// # Overload
//
// For each seed, one in five combinations of layout and form is an overload run, in the full simulation and on an
// ordinary day. `OVERLOAD=1` makes all runs such runs. There is none with `OVERLOAD=0`, and by default none with
// CROWD, FAULTS, REPLAY=0 or many broker groups. The flag `-overload` plays one. With a short duration its loads come
// soon:
//
//	bin/sim.test -test.run Seed -overload -seed 6 -layout sync -form services -duration 1s
//
// Such a run has log files of 4 MiB, and neither retention, limited catch-ups nor local routes. It takes up to 30 s of
// CPU time more than another run, and up to 2 GB of memory. The seed chooses these things:
//
//   - The bottleneck carries 2 or 3 MB/s. It is each link between the nodes of a broker group, or each node's disk.
//     `SYNC_FLUSH` or `maxUnflushedTime: 1s` makes the disk a limit. The clients' links have no limit meanwhile.
//   - One to six asynchronous producers of one or both protocols send messages of 2 to 300 KiB, without retries.
//   - In half of the runs, the overload meets one step of an ordinary day: `promote`, or with failover also
//     `master-crash`, `master-silence`, `master-restart`, `crash`, or the freeze of a slave.
//
// The run ends with two loads, in either order. A classic consumer reads their messages, a light producer of each
// protocol sends to another topic, and the other applications go on with all their checks. Before and after each peak,
// the producers offer 0.3 of the capacity.
//
//   - `overload`: They offer 1.5 to 5 times the capacity for 20 s. From 5 s after its beginning, or after the pause
//     that its step explains, 0.8 of the capacity must be confirmed within the clients' 3 s, or 0.72 of a disk with
//     SYNC_FLUSH, or 0.5 with a step (`collapse`). The light producers must have 98 % of their sends confirmed
//     (`crowded-out`), and the consumer must get each message within 3 s (`client-stalls`). From 3 s after the end no
//     send may fail (`no-recovery`). In a far run, these last two times grow like the 3 s of `noticed`. Without a step,
//     the status must name the link, the disk or slow slaves (`status-wrong`).
//   - `bursts`: Twice they offer two seconds' work within 0.2 s, and by seed the master hands over meanwhile. No send
//     may be refused as busy (`needless-refusal`), unless the handover has used up its time. Without a handover, none
//     may fail (`noticed`).
//
// In both loads a confirmed message must be stored (`lost`), one that was refused as busy must not (`phantom`), and
// none may be stored twice (`stored-twice`). On an ordinary day, the probes of `group-stalls` may wait 2 s longer in a
// burst, and 5 s in an overload. The light producers and the other applications may notice an overload until it has
// filled their timeout and has settled. The simulated processor is never a limit. CI plays four overload runs.
//
// # Crowds
//
// Another one in five combinations is a crowd run, and `CROWD=1` makes all runs such runs. There is none by default
// with OVERLOAD, FAULTS, REPLAY=0 or many broker groups. The flag `-crowd` plays one. The duration 0s omits all faults:
//
//	bin/sim.test -test.run Seed -crowd -seed 2 -layout sync -form services -duration 0s
//
// Such a run has log files of 8 MiB, and neither retention nor limited catch-ups. Each process with a proxy plans with
// a heap of 384 MiB, as in a container of 512 MiB. The run ends with the step `crowd` at one proxy, which takes up to
// 30 s of CPU time. The seed chooses these things:
//
//   - 150 to 400 consumers use the classic protocol, gRPC or both. Each is alone in its group, or one of four members.
//   - They wait at the ends of their queues, or begin a backlog. The messages have 8 KiB to 4 MB.
//   - For 15 or 40 s they freeze, lose their link, or share a link of 5 MB/s.
//   - Producers of one or both protocols fill another link of 5 MB/s, and keep a second of it under way.
//
// A producer of each protocol and a classic, a push and a simple consumer use another topic at the same proxy. None of
// their requests may fail (`crowded-out`), and each message must come within the 3 s of `noticed` (`client-stalls`).
// If the crowd fills a far link from the master, that link's time for 16 MiB is added, or at 5 MB/s for all messages.
// No upload may be refused (`needless-refusal`) or fail (`noticed`). The proxy may close no connection of a consumer
// that reads (`needless-close`). Three minutes after its plight, each group must have all messages (`skipped`).
//
// What the proxy's process holds must stay below its heap limit (`over-memory`). That is read from the heap profile
// 1, 2, 4, 8 and more seconds after the plight has begun and ended. The figure varies by some percent for one seed.
//
// # Checks
//
// The checks know what each layout bears. A machine is lost for good only without FAULTS, and the messages are then
// accounted for without it. Package deploy/e2e/internal/judge lists what is not demanded. Each check fails in these
// cases:
//
//   - `lost`: a confirmed message is in no queue, although enough copies were left and retention has not removed it.
//     Or age has removed an unread message or a waiting dead letter, without `strictRetention` or a full disk.
//   - `skipped`, `lag-stays`: a group or a broadcasting consumer has neither consumed a stored message nor made it a
//     dead letter; lag is left.
//   - `uncounted`: retention has removed more unconsumed messages than the lag reports.
//   - `reordered`, `early`, `uncommitted`, `stored-twice`: a message breaks the promise of its type, or of its
//     window.
//   - `reordered`, for repeats: a batch or a replay is out of order, or a key goes back without a fault, a reset or a
//     change of the members.
//   - `overlapping`: two members work in one ordered queue or lite topic at the same time.
//   - `passed-over`: a message waits while its broker group hands out a less urgent one.
//   - `dead-too-soon`: a dead letter has not had its attempts.
//   - `unsubscribed`: a member gets a lite topic that it has not subscribed to, has given up, or has lost to another
//     member.
//   - `withheld`: a subscriber's receive waits for 3 s beside a lite message that is ready, or nine answers in a row
//     leave that message's broker group out.
//   - `unnotified`: a client still believes that it holds a lite topic 3 s after a takeover.
//   - `evicted`: a notice takes a lite topic from the application that was the last to ask for it.
//   - `key-moved`: a living lite topic leaves a broker group that is not being retired.
//   - `ack-undone`, `reset-undone`: something goes back that the leader must have had; an offset option replays too
//     little.
//   - `table-undone`: with failover, a confirmed change of a topic, a group or an account is undone; without
//     failover, a change that the leader must have had.
//   - `old-message`: a group with `consume.from=latest` gets an old message; a topic that was created again repeats
//     its old messages; an offset option replays too much.
//   - `unfiltered`: a member gets a message that its filter rejects.
//   - `resend-lost`: a resent dead letter does not come again.
//   - `drained-too-soon`: `retire` finds nothing that waits in a broker group, although a consumer group still needs
//     it.
//   - `group-stalls`: a group takes no put for 15 s under faults that it must bear, or for 5 s in a planned switch of
//     sites.
//   - `client-stalls`: the same for a gRPC producer (34 s) or consumer (49 s; ordered 70 s, each lite member 80 s),
//     or a classic producer (50 s) or consumer (75 s), also a broadcasting one.
//   - `client-stalls`, at the last node: a consumer gets nothing for 60 s, although it reaches a sound node and a
//     sound proxy.
//   - `noticed`: in a `rolling` restart or a `drill` a send fails, or a client pauses for over 3 s; a classic
//     producer notices a lost `slave` among brokers.
//   - `status-wrong`: puts fail while the status reports no problem, or after it said that failover was ready; it
//     does not name a disaster in 2 minutes.
//   - `no-recovery`: a problem is left 3 minutes after the last fault.
//   - `trace-wrong`: a trace is in fragments, has more than 500 spans and 20 for each group of a crowd, or holds a
//     secret.
//   - `event-missing`: the last epoch has no saved event; on an ordinary day, any epoch with messages has none.
//   - `logs-differ`, `tables-differ`, `accounts-differ`: the nodes of a healthy cluster differ.
//   - `restore-fails`: a restore fails, although its time lies in the window and no gap is recorded.
//   - `archive-gap`: the archive records a gap that no full disk explains.
//   - `expired-early`: a pack goes before its messages have been expired for the restore window and a day; a wrong
//     clock removes a file.
//   - `deposed-deletes`: a master deletes objects six hours after another one has announced an epoch that is as high.
//   - `restore-differs`: a restored log is no stretch of a node's log, or ends at another time.
//   - `restore-skips`: a restored offset is beyond its queue's end, or beyond an unconsumed message.
//   - `restore-lacks-topic`: a restored record is older than the tables, which lack its topic.
//   - `archive-behind`: the archive of a quiet cluster lacks a part of the log.
//   - `fence-fails`: a node of a replaced site takes a put after it has reached the other site, also after a restart
//     without that link.
//   - `drill-leaks`: a standby in a drill stores or deletes an object in the bucket.
//   - `process-fails`, `call-fails`, `crashed`: a process panics or ends without a cause, a healthy cluster fails a
//     call, or the run panics or hangs.
//
// The bound of `group-stalls` is 1.5 s after a `crash`, and 6 s after a `silence`. A witness with a slow disk adds
// the time of its save, or 3 s if that save outlasts the first candidacy.
//
// # An ordinary day
//
// With `ORDINARY=1`, a run plays one fault or planned step at a time. The next step begins when the cluster is
// healthy and the clients have recovered. The load is light, the bucket works, and the configurations have host
// names. To play one run again, add `-ordinary` to the flags of `bin/sim.test`. CI plays four steps with a standby,
// and two tests play the steps from `blackout` to `one-way-quota`. FAULTS chooses among the steps of ordinary.go, and
// each one that it names is played:
//
//   - `master-crash`, `crash`: The master, or another machine, is killed and returns after 1, 15 or 50 s.
//   - `master-silence`, `silence`: It loses its network or its power. With `ASYNC_FLUSH` and without failover, a
//     master keeps its power.
//   - `master-restart`, `restart`: It is stopped with SIGTERM.
//   - `promote`: The master hands over to a slave.
//   - `swap`: Two members restart with each other's IP address, and their names stay outdated for 5 to 30 s.
//   - `applications`: A member of each consumer group leaves or crashes, and is replaced. The readers restart.
//   - `blackout`: All machines lose power at once. With `ASYNC_FLUSH` their disks keep what was not flushed.
//   - `old-copy`: The master, a slave or the witness is copied, while it is stopped or while it runs. Later it starts
//     from that copy, together with the nodes that are behind. The other nodes with the newest messages are away for
//     20 s, unless the copy is of a running witness that has not started since. A copy of a running node is at least
//     5 s old when the first node falls behind. No loss is excused, but a copy without a peer may repeat messages.
//     An asynchronous master is spared. If the copy goes on as a pair's master, the operator forces the other node.
//     If it steps down in a pair without failover, the operator promotes the other node without force.
//   - `stay-away`: A consumer group has no member for 140 s, and must then get every message, in half of the cases
//     from a new master. A day with this step has a `fileReservedTime` of 90 s, unless it is an overload run.
//     With an odd seed it then has no dead letters, which would keep the log for the absent group too.
//   - `fewer-queues`: The normal, delayed and transactional topics get four queues, and later one or two. Most
//     groups have lag then, and return 80 s later. In half of the cases the master hands over meanwhile. No send
//     may fail, and each message must arrive. The further queues must be gone 80 s after that return (`lag-stays`).
//   - `wider-filter`: Each gRPC group with a filter gets a further member that also accepts a new tag, which the
//     producers then use. Old and new members run side by side for 40 s, in half of the cases across a handover. Then
//     the old ones are replaced in turn. Each message with the new tag must come to a new member, and in time.
//     If an old member of the ordered group has crashed, the next step waits until its filter no longer counts.
//   - `one-way-quota` (needs rights, and enforces them if FAULTS names it): A classic Java and a Go producer each make
//     as many one-way sends at once as their accounts' quotas allow in 4 to 40 s. All must be stored (`lost`), once
//     (`stored-twice`), and not much sooner than the quota allows (`over-quota`).
//   - `standby-off`: The standby is off for at least 100 s, and the applications restart meanwhile.
//
// The readers keep their own offsets: a broadcaster, one that is renamed at each start, and a plain pull consumer.
// deploy/e2e/sim/impact.go derives what each step may cost from the manual's pauses
// (deploy/docs/concepts/failover.md#how-long-sends-and-consumers-pause) and the clients' timers. A planned step that
// the layout bears, and the loss of a witness or a standby, may cost nothing. All checks above apply, and these in
// addition:
//
//   - `noticed`: beyond that cost a send fails, or any send or message waits for 3 s.
//   - `repeated`: a message comes again, unless it was consumed during a fault or in the 6 s before it (classic
//     groups: 11 s).
//   - `repeated`, for readers: a message comes again, except such a message after a master's silence.
//   - `needless-election`: a step begins more than one epoch, or any epoch although the master could serve
//     throughout.
//   - `group-stalls`: puts pause for 1 s; for 1.5 s after the crash of a needed node, and for 6 s after its silence.
//
// If the layout does not bear a step, puts must work 15 s after its end.
//
// # Many broker groups
//
// The layouts `1x3` to `26x3` have that many broker groups of three nodes in three zones, and six separate proxies in
// the form `services`. They are played only if LAYOUT names them. Their ordinary day has the further step `zone-loss`: a
// zone with masters loses power for 80 s. `make nightly-zones` plays it with five broker groups. Twenty need seconds of
// CPU time for each simulated second. The flag `-brief` shortens the waits for clients and the outage for them:
//
//	bin/sim.test -test.run Seed -seed 1 -layout 20x3 -ordinary -brief -faults zone-loss -distance near -duration 1s
//
// `make simulate-growth` prints the bytes, calls and connections of idle machines, and the round trips and calls of an
// operator's tasks. It fails if they grow faster than the cluster. CI makes that comparison with up to four groups.
//
// # Disasters
//
// A disaster is a script that takes a whole episode, while the applications and the operator go on. The layout
// `standby` plays one in four episodes of five. It always has an archive, enforces rights with two seeds in three,
// and has a small `maxLogSize` with two seeds in four. From a `DURATION` of 3 minutes on, other layouts play a
// disaster that fits them in one episode of five. FAULTS chooses among the scripts of disasters.go:
//
//   - `site-split` (needs a standby): The standby is promoted while the main site goes on, and changes its master up
//     to 62 times. That site is then fenced, may reboot without the link, and gets the master back.
//   - `site-loss` (needs a standby): The main site loses power, and returns after the promotion with all, some or
//     none of its disks.
//   - `unfence` (needs a standby): A promoted standby serves the applications, and is then given up for the main
//     site's own history. The operator resets the broadcasting group.
//   - `switch` (needs a standby): The master moves to the standby and back. A crash or a cut link may interrupt that,
//     and the main site may be stopped in between.
//   - `drill` (needs a standby): The standby is promoted in a drill, with all links intact.
//   - `clone` (needs failover): A copy of a slave, the master or the standby boots. Then other members fail, and at
//     last the master.
//   - `remount` (needs failover without a witness): A node loses its unflushed messages by a new mount, without a
//     reboot. It returns with the nodes that are behind, while the other nodes with those messages are away.
//   - `old-copy`: The step of that name from the ordinary day.
//   - `clock`* (needs a standby, or an odd seed without retention): The clock of a slave or the standby jumps by 6 or
//     600 days. Such a slave later becomes the master.
//   - `no-archive` (needs an archived range): A node without `archive.url` is the master while consumers ask for
//     archived messages.
//   - `empty-bucket` (needs an archived range): All objects are missing for a while, at the same `archive.url` or at a
//     new one.
//   - `restore` (needs an archive, one broker group): All disks are lost, and the group starts on a restored folder
//     under its running applications. The accounts are imported if the status asks for that.
//
// Wherever two histories arise, the operator creates and deletes topics, groups and accounts, and commits an offset,
// from within each site. All changes of the history that prevails must last, and the loser's changes must vanish.
//
// # What the simulation leaves out
//
// It does not play a master with a wrong clock, TLS or the ledger. Only a single group of three nodes has a standby,
// and all machines name it. No group starts on a backup, and no operator chooses between two histories for good, or
// gives the archived range up. A disaster meets no random fault but the bucket's. Its clients are models
// (deploy/e2e/sim/apps/doc.go) of RocketMQ's clients. A retired broker group is drained but not removed, as it has
// the other pair's witness. FIFO producers pause while a broker group is added or retired, and lite producers while
// one is retired. FIFO and priority topics and their groups are reset, but never changed or deleted. FIFO groups
// never give a message up, and the dead letters of priority topics are not resent. Topics are deleted, and broker
// groups added or retired, only between episodes. An episode empties at most one folder. No fault touches the
// operator's links, and only one-way producers have accounts. Only the ordinary day has these producers, a plain pull
// consumer and rollouts of filters. The operator, the bucket and a clone are always near, applications look names up at
// once, and no link loses packets.
package sim
