// Command bench measures the product beside other systems, or beside another revision of itself, and prints ratios.
//
//	make bench                 beside RocketMQ, NATS and hashicorp/raft
//	make bench REF=7c387213    beside that commit
//	make bench ROWS=3,15       some rows
//	make bench ROUNDS=1        to try something
//
// A shared or virtual machine is faster or slower from one minute to the next, so only what was measured in the same
// round is compared, one right after the other. A row is computed within each round; its line has the median of the
// rounds and their quartiles, between which half of the rounds lie. A goal is held against another system, another
// revision, or the product itself at another size. What depends on the machine alone, as the rate of a plain TCP
// stream, is reported and has none.
//
// The servers that a row compares take turns in a shuffled order, and so do the revisions. Among n of them, each has
// each place once in n rounds. The seed is fixed, so the same command has the same orders again.
//
// There are five rounds by default. A row's last column says whether the median meets the goal. A missed goal does
// not fail the command. Rows appear as soon as their rounds are over, and again in the report at the end.
//
//	1, 2      a slave catches up; its file in the page cache, and one never touched
//	3         a put that waits for a slave, and an append, of a client's only caller
//	6         puts that wait for a slave beside puts that do not
//	8         puts that wait for 2, 4, 8 slaves beside puts that wait for one
//	11, 13    a ledger of three beside hashicorp/raft with its write-ahead log, and with async flush beside NATS JetStream R3
//	15        plain calls of Put and Append beside the stream API
//	tail      a tail at a follower: of 100,000 old entries, and of appends that each wait until the tail has them
//	store     puts to the example's key-value store, beside the same store on hashicorp/raft: see below
//	snapshot  a replica of that store writes a snapshot of 200 MiB, and a new one restores it: measured once
//	disk      puts and appends of 16 KiB by 16 callers for 4 s, on new folders: p99.9 and the longest call
//	witness   puts to a pair with a witness, and to a second pair without one, beside a pair without; a master alone
//	rmq       clients beside RocketMQ with a slave
//	key       searches by key among 20,000 messages beside RocketMQ
//	commit    commits of offsets, by call and by stream
//	config    nine config sync nodes with 100,000 topics and 1,000,000 offsets: takes minutes, measured once
//	idle      100,000 idle queues beside 8: see below
//	rights    enforced rights beside none, for puts and for Java clients that sign in both cases; a catch-up over TLS
//	protected sends with a cluster key and the default of rights.mode, beside the mode off, in both forms
//	dedup     sends and puts with dedup.window beside none; ten million messages in a window: see below
//	traces    64 classic sends under way, with a ratio of samples of 0.01, of 1, and a frozen collector, beside no exporter
//	production     capacity, synchronous flush, catch-up, fan-out, idle clients and zones, beside RocketMQ 5.5: see below
//	applications   loads of RocketMQ's Java client for gRPC, beside RocketMQ 5.5: see below
//	classic        the same with its classic Java client
//	features       one load for each feature, beside RocketMQ 5.5, both with ASYNC_FLUSH: see below
//	durable        senders with a consumer, beside RocketMQ 5.5, both with SYNC_FLUSH
//	defaults       the same loads, with Tandem's SYNC_FLUSH beside RocketMQ's ASYNC_FLUSH
//
// The number behind a name is how many are under way at a time: callers that each wait for their own before the next one, or
// on a stream one sender that goes on while there are less. Bodies have 200 bytes. All runs on this machine over loopback;
// all files are on a disk (-disk).
//
// # Another revision
//
// REF is exported into a temporary folder and built there. It is measured twice in each round, by processes of their own: how
// far its ratio to itself spreads is how far this revision may be from it. Client and server are those of the revision: the
// program load is the same source for both, built with either's client packages. Searches and commits have this
// revision's client. Rows that need what REF lacks are left out.
//
// The column "beside itself" has the quartiles of the ratio between the commit's two measurements, taken both ways.
// The column "within that, or better" says `yes` if this tree's median lies between them or on their better side. It
// says `no` if even this tree's better quartile is on their worse side, and `unclear` if only its median is. Then more
// rounds are needed. With five rounds and normal noise, an equal revision gets `no` in about 3 % of the lines, and
// `unclear` in 11 %. With 15 rounds it almost never gets `no`, and `unclear` in 3 %.
//
// The column "CPU" is the ratio of CPU time for the same work, which is meaningful on a busy machine too.
//
// # Applications
//
// One JVM with the official gRPC client (folder java) makes these loads, on 8 queues and with bodies of 1 KiB:
//
//	send1, send64   2,000 sends by one caller, 15,000 by 64; p50 and p99 are those of a send
//	backlog         a new group consumes 30,000 messages by push; the rate counts from the first to the last, 40 s at most
//	tag             the same for a tag that 1 in 1,000 has; rate and CPU count the messages that have it
//	fifo            an ordered group consumes 2,400 messages of 500 message groups, with 5 ms of work for each
//	live            1,000 sends at 200 a second; p50 and p99 are the time from the send to the listener
//
// In the rows classic, the classic client 5.3.3 makes send1 (3,000), send64 (30,000), backlog (100,000) and live.
// Its load wide is the backlog with pulls of 256 messages in place of 32. All servers are set to allow that.
//
// The servers have a master that waits for one slave, and ASYNC_FLUSH, which is RocketMQ's default and not
// Tandem's. CPU is that of all their processes.
//
//	services   two storages, two config sync nodes and a proxy
//	broker     two brokers, with the client at the master's node
//	slave      the same, with the client at the slave's node
//	rocketmq   5.5.0: a name server and two brokers with heaps of 2 GiB, the proxy inside the master
//
// # Production
//
// These rows have the servers services, broker and rocketmq. The package light, in this process, is the client of all
// three and of each revision. Bodies have 1 KiB, and a measurement takes 2 s or 160,000 messages.
//
//	single, batch     256 sends, or 64 batches of 32 messages, are under way on 4 connections
//	connections       256 connections have one send under way each
//	sustained         the load batch for a minute (-sustain), while each node may write 125 MB/s; the time ends when all
//	                  messages are on the disks
//	indexed           the load single, at servers of Tandem's that build their key index, as RocketMQ does in all loads
//	flush1, flush64   1 and 64 callers, at servers of their own with flushDiskType=SYNC_FLUSH
//	catchup           500 sends a second and their consumer, beside 4 new groups that read a backlog from a disk of
//	                  125 MB/s; p50 and p99 are the sender's, and the rate is the 4 groups'
//	fanout            40 sends a second to 100 groups; the CPU is for each delivery
//	crowd             500 sends a second and their consumer for 5 s, beside 2,000 clients with 8 parked pulls each
//	zones             1,000 sends a second, at servers of their own with a round trip of 5 ms from master to slave
//
// The classic client's send1, send64, backlog and wide belong to these rows too, and so do the gRPC client's
// grpc-send1, grpc-send64 and grpc-backlog. Each load has all its rounds before the next load begins. The parts of the
// logs that no client will read become holes in their files, so that any number of rounds fits on the disk.
//
// The loads single, batch, send1 and send64 have a further server, rocketmq-proxy. It is a second RocketMQ 5.5.0 whose
// proxy has a process of its own, in cluster mode and with a heap of 2 GiB. Its clients send to that proxy, so its
// layout is like the layout of services. It is warmed as RocketMQ is, and a table of its own has the ratios of services
// over it, without goals. It gets no backlog, because a backlog stalls there. A list in SERVERS can leave it out.
//
// Two steady loads imitate the OpenMessaging Benchmark. One Java producer sends asynchronously at an even pace for 5 s,
// and one push consumer receives, on a new topic with 16 queues:
//
//	steady            the classic client, with 2,000 messages a second; the tables call it "classic steady"
//	grpc-steady       the gRPC client, with 300 messages a second; the tables call it "steady"
//
// Their figures are the CPU of all server processes for each message, idling included, and p50 and p99 from the send to
// the listener. They have no goals. The clients start, and pass 320 messages, before the measurement begins. In a
// warm-up round they pass 5,000, because the JVMs would not compile their code at the steady pace. On two cores,
// the classic client and its server can take nearly all CPU. A server that falls behind answers a pull with more
// messages, which lowers its CPU for each. So judge that figure together with the latencies.
//
// Other topics have 8 queues. RocketMQ has the collector settings of its own start script, and longer limits for its
// send queue, so that it refuses no send. A measurement of 2 s shows a burst. The CPU time of `fanout` includes what a
// server uses while idle. Before the next measurement, the server becomes idle and its files are synced.
//
// In `sustained`, each node has a cgroup that limits what it flushes. The kernel's background writes would escape
// that limit, so the sender pauses while 768 MiB wait in the page cache. The time ends when the logs, queues and
// indexes of both nodes are on the disk. Some bytes still pass the limit, as when another program calls `sync`. They
// are divided among the nodes, and the time is extended to what a disk with 125 MB/s would have needed. A measurement
// fails if that concerns 30 % of a log. This load needs root and version 1 of cgroups, and a round of it takes about
// three and a half minutes.
//
// The backlog of `catchup` has 524,288 messages in 16 topics that alternate in the log. Each cold reader is a new
// group that reads one of these topics. Before each measurement the backlog is dropped from the page cache, and a
// cgroup limits the server's reads to 125 MB/s. The number of reads a second is not limited. This load needs root and
// version 1 of cgroups, and is left out without them.
//
// In `zones`, the client and its proxy are beside the master, and a send begins whether or not the earlier ones have
// an answer. The slave of each system replicates through the same kind of relay in this process, which holds all bytes
// for 2.5 ms in each direction. The median of its real delay is reported, and a measurement fails if sends are quicker
// than the round trip. The relay delays neither TCP's acknowledgements nor the nodes' other connections, for which no
// send waits. So the load shows the waits of replication, but leaves out congestion control. Each of RocketMQ's
// warm-up rounds begins with the load single.
//
// # Features and flushes
//
//	make bench ROWS=features,durable,defaults
//	make bench ROWS=durable LOADS=send1,send16,send64,paced ROUNDS=7 REF=7c387213
//
// These rows have the servers services, broker and rocketmq. One JVM has the classic client, its admin tool and the
// gRPC client. The table in features.go has each load's counts and options. Unless a load says otherwise, 16 classic
// senders each wait for their send of 1 KiB to a new topic with 8 queues, and one push consumer receives. The rate
// counts from the first send to the last delivery. The clients start before a measurement and stop after it.
//
// A load fails unless each send is confirmed, each group gets each of its messages, and each query or call has the
// expected answer. A repeated delivery counts once. The rows features have these loads:
//
//	backlog, cold   new groups read 120,000 messages, from the page cache or from the disk; cold needs root
//	tag, sql        the same with a filter that 1 in 100 passes; rate and CPU count all stored messages
//	plain           the usual load; small has bodies of 100 bytes, and 256k has 256 KiB and 4 senders
//	properties      each message has 20 properties, two keys and a tag
//	lite            the consumer is a lite pull consumer
//	fanout          200 sends a second go to 20 groups; the CPU is for each delivery
//	ordered         500 message groups go to an orderly listener
//	transaction     each message is a transaction that commits
//	timer           each message is delayed by 1 to 2 s, which the rate includes
//	retry           each fifth message fails once and comes again after 1 s, which the rate includes
//	reply           16 callers each wait for a consumer's reply to their request
//	grpc-fifo       the gRPC client sends to an ordered push consumer; grpc-simple has a simple consumer
//	after-grpc      the load plain, after a gRPC consumer has left
//	query-key       8 callers query among 20,000 messages; so do query-id and query-offset, by the two kinds of id
//
// Tandem's queries go to servers of their own, which have the key index. The remaining loads run at new servers with
// 5,000 topics of 4 queues:
//
//	topic-list, topic-settings   the admin tool asks for the names, or the settings, of all topics
//	route, topic-status          it asks for one topic's route, or for the offsets of its queues
//	progress, broker-status      it asks for the offsets of a group with 40 queues, or for the broker's figures
//	create-topic                 it creates topics
//	new-consumer                 a new group starts on 1,000 topics; rate and CPU count the queues that it takes
//	sparse                       200 sends a second go to those 1,000 topics and their one consumer
//
// The rows durable have transaction and 256k too. Their send1, send16 and send64 are the load plain with so many
// senders, and paced has 2,000 sends a second by 8 senders. Where a load has a pace, p50 and p99 are the time from
// when a send is due until the listener has it. So they include the wait for a free sender.
//
// The rows defaults hold the measurements of durable against a second RocketMQ in the same rounds. With REF they add
// nothing to durable.
//
// # TLS and rights
//
//	make bench ROWS=production LOADS=single,backlog SECURE=1 REF=7c387213
//	make bench ROWS=production LOADS=single,backlog SECURE=1 SERVERS=services,broker
//
// With SECURE=1, Tandem's servers of each revision require TLS between all their processes, replication included, and
// enforce rights. So a separate proxy reaches its storage by TLS and with the cluster key. The clients reach the proxy
// in plain text. All of them sign with an account that is not Super, so its rules decide each request. A classic
// signature covers the body, which costs CPU in the client and in the proxy. A server is measured only after it has
// refused an unsigned send. SECURE=1 is refused with other rows, and beside RocketMQ, which has no such settings here.
//
// # Goals
//
// These are ratios over RocketMQ 5.5, for broker and then for separate services:
//
//   - peak of single sends: 2.2 or more; 1.8 or more.
//   - peak of batches: 1.7 or more; 1.3 or more.
//   - 256 connections with one send each: 1.8 or more; 1.3 or more.
//   - a minute of batches at 125 MB/s: 1.0 or more; 1.0 or more.
//   - synchronous flush, 1 and 64 callers: 1.2 or more; 0.9 or more.
//   - catch-up: p99 of the live sender: 0.7 or less; 1.0 or less.
//   - catch-up: rate of the cold readers: 1.0 or more; 1.0 or more.
//   - fan-out: server CPU for each delivery: 0.5 or less; 0.7 or less.
//   - zones: p50 of a send: 1.0 or less (only broker).
//   - classic client: sends, 1 caller: 1.3 or more; 1.0 or more.
//   - classic client: sends, 64 callers: 1.4 or more; 1.0 or more.
//   - classic client: backlog: 1.1 or more; 1.1 or more.
//   - classic client: wide, with pulls of 256: 1.0 or more; 1.0 or more.
//   - classic client: send to listener, p50 and p99: 0.75 or less (only broker).
//   - classic client: server CPU per message: 0.5 or less (only broker).
//   - gRPC client: sends, 1 and 64 callers: 1.2 or more; 0.9 or more.
//   - gRPC client: backlog: 2.5 or more (only broker).
//   - gRPC client: send to listener, p50 and p99: 0.7 or less; 1.3 and 1.5 or less.
//   - gRPC client: the same at a slave's node: 1.3 and 1.5 or less (only broker).
//   - gRPC client: server CPU per message: 0.45 or less (only broker).
//
// For gRPC clients, RocketMQ's proxy runs inside its broker, which is its fastest layout.
//
// With `ROWS=features` and `ROWS=durable`, each load should have RocketMQ's rate or more, at half of its CPU or less.
// Durable sends should have higher rates, for broker and then for separate services: 1.1 and 1.0 with one sender, 1.8
// and 1.6 with 16, and 2.0 and 1.6 with 64. With `ROWS=defaults`, 64 senders should have RocketMQ's rate.
//
// With `ROWS=idle`, latency and put rate beside 100,000 idle queues should be within 1.2 times of the figures beside
// 8. The node should accept writes within 5 s of its start after a kill -9.
//
// With `ROWS=rest`, the master of three nodes with three proxies and no clients should answer at most 10 calls a
// second, and use 0.4 of the CPU that it uses in version 0.6.0.
//
// With `ROWS=dedup`, sends and puts to a topic with a window should keep 0.9 of their rate. Ten million messages in a
// window should take at most 32 bytes each, and delay a start or a failover by at most 1 s.
//
// # Warm-up
//
// Before the rounds that count, each load of a JVM is repeated until the CPU per message differs by less than 10 %
// between two rounds: in the client, and in RocketMQ's servers together. The JIT compilers must also take less than 5 %
// of the CPU in the last round; as root, they get a higher priority meanwhile. Ten rounds are the cap; WARM=n fixes
// their number. Without RocketMQ, a client is warmed at two scratch brokers of this revision, which are then deleted.
// So with REF, the measured servers of both revisions start equally fresh, and share the same warm client. Each server
// first gets 5,000 sends that do not count.
//
// The report lists these rounds, and the compilers' share in each measurement. On two cores RocketMQ needs about a
// minute of full load, so a run with a small `WARM` favours Tandem.
//
// # Idle queues
//
// Two groups of the servers services and broker have 8 and 100,000 queues with one message each. In each round each
// is started, gets the load live (p50, p99, CPU) and then puts by 64 callers for 2 s (the rate). Then the master's node
// is killed with -9 and started; it is ready when it accepts writes.
//
// # Windows
//
// The rows dedup have the server broker twice; in one, the topic has a window of 2 minutes. Both get the loads send1
// and send64 of both Java clients, and puts with ProducerOptions.Resend, which have a message id as sends do.
//
// Then a pair with a witness, on a disk, gets -in-window small messages in a window of an hour. For each round, both
// storages are stopped and started, both are killed with -9 and started, and the master is killed. Each time counts
// until a new put is confirmed; a repeat of the oldest and of the newest message must then be dropped. The window is
// removed, and the same is measured on the same log. LOADS=large measures only this, and LOADS=put only the puts.
//
// # Tuning
//
// LOADS and SERVERS choose among the above. Without rocketmq no ratios are printed, and a run takes under a minute:
//
//	make bench ROWS=applications LOADS=live,send1 SERVERS=broker ROUNDS=1 WARM=1 PROFILE=/tmp/profiles
//	go tool pprof -top /tmp/profiles/this-live__broker-broker0.prof
//	make bench ROWS=applications LOADS=live SERVERS=services REF=HEAD     # the work tree beside the last commit
//
// PROFILE gets a CPU profile of each of Tandem's processes for each load of the first round that counts.
//
// SUSTAIN=10s shortens the load sustained.
//
// # A state machine
//
// In the rows store, both sides have three copies of one map, the same commands, and an fsync on a majority before each
// answer. Their processes differ. hashicorp/raft has three, each with a log and a map, and the callers are in the
// leader's. Tandem has six, three members and three replicas, and the callers are in one replica, so a command crosses
// the network twice more. Only Tandem records commands in order to apply a repeated one once. The CPU is that of all
// processes. A measurement of the default length is too short for a snapshot on either side.
//
// In the rows snapshot, the memory is the peak of a replica's resident memory, less what a replica with that state has
// after a collection of its garbage. Four callers put meanwhile at the replica that writes. A put that fails, fails the
// run.
//
// # Other systems
//
//	RocketMQ         5.3.3 with inSyncReplicas=2, else it waits for no slave; its own client in a JVM of its own
//	NATS             three servers with their defaults, files written back by the system; callers wait for each publish.
//	                 Fast ingest is one publisher with 4 acknowledgements of 1,024 messages under way, beside a stream of 4,096
//	hashicorp/raft   three processes with the library's defaults; the callers are in the leader's process
//
// The last two are programs of the module in peers/, which is built when their rows are measured. What is not installed or
// cannot be built is left out, and its rows say why.
//
// The second table has what each measurement found, with the CPU that all its processes spent: that says more than a
// rate on a machine that others use too. After a failure of the product the run goes on, and then exits with 1.
//
// A new row is a line in rows.go, what it measures one in probes.go.
package main
