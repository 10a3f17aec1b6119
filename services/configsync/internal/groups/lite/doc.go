// Package lite decides which member of a lite group gets which lite topic.
//
// In a shared group, each subscriber of a lite topic gets messages. In a wildcard group, every member gets all lite
// topics. In an exclusive group only the last subscriber does: its subscription is a takeover from the earlier one.
//
// # The client
//
// RocketMQ's Java client 5.2.2 keeps the set of its lite topics, and the rules follow from how it uses that set:
//
//   - subscribeLite calls the server only for a name that the set lacks, and unsubscribeLite only for a name that it
//     has. The set changes after a successful answer.
//   - A notice on the client's Telemetry stream removes a name. The client does not confirm it.
//   - Every 30 s the client sends the whole set, which is called a list here. It does not do so after a reconnection,
//     and the server cannot ask for it.
//
// So a member must learn of a takeover at once, or its next subscribeLite does nothing. And the server must keep the
// subscriptions over a crash, or the member waits for its next list.
//
// # The server
//
// The coordinator of a broker group runs at its master, and has one [Group] for each lite group. It saves the changes
// in snapshots, which the slaves replicate. While there is no master, a slave acts as master, and hands out no lite
// messages.
//
// A change is safe when the master and as many slaves as a send needs have a snapshot with it. The coordinator waits
// for that before it answers a [SubscriptionChange]. These are steps 1 and 2 of package replica. The storages do not
// record the versions of snapshots, so there is no step 3, and the next coordinator may miss a safe change (see
// Limits).
//
// If a change does not become safe in time, it is in effect all the same, and the answer depends on its kind:
//
//   - An unsubscription in a broker group with automatic failover fails, because the next master could go on
//     delivering. The client keeps the name in its set, so the proxy or the next list restores the subscription.
//   - Any other change succeeds. If a failover undoes a subscription, the proxy or the next list repeats it.
//
// A proxy passes the client's calls on to all broker groups, and has three things for each member:
//
//   - The backlog has the successful changes that are not safe at a broker group. The proxy delivers them later, with
//     their ages. A broker group that was down for longer than an election gets [Group.TopicsHeldBy] from another one.
//   - The copy has the member's lite topics, as far as the proxy has seen them. The proxy repeats it at a coordinator
//     whose record of the member is not intact ([Member.InheritedReplicatedChanges]). trust.go says which copy counts.
//   - The watch runs at the proxy that has the member's stream. It turns [Member.TopicsLostSince] into notices, even if
//     the member is busy. With a new stream or a new coordinator, it gets all remembered losses again.
//
// Four terms say how far the coordinator relies on its record of a member, and on the proxies' copies:
//
//   - A record is intact if it has inherited all safe changes from the previous coordinator. It needs no copy.
//   - A record is exact if it has inherited all changes, as after a planned change of the master. At first, a proxy may
//     then receive with the previous coordinator's token ([Member.AcceptsSyncToken]).
//   - A member is changing for [QuietTime] after it has given a lite topic up. Some copies may still have that name.
//   - A copy is trusted if it may add lite topics. A copy that has missed a recent unsubscription is not trusted.
//
// # States
//
// Each pair of member and lite topic has a [SubscriptionState]. Waiting and Lost arise only in an exclusive group.
//
//	state    the member gets  its list or copy with the name
//	Absent   nothing          counts as a claim
//	Holding  the messages     confirms the subscription
//	Waiting  nothing yet      keeps its place behind the holder
//	Lost     a notice         brings the notice again, and never the lite topic
//
// Waiting is rare. It means that two clients claim a lite topic, and that the coordinator does not know which of them
// has subscribed last. The holder's next list decides.
//
// # Transitions
//
// What this table does not list leaves the state as it is. The event "other" is a call of another member. A test
// compares the table with the transitions that occur.
//
//	from                    event        to       when
//	Absent, Waiting, Lost   subscribe    Holding  always
//	Holding, Waiting        unsubscribe  Absent   always
//	Absent, Waiting         list         Holding  it has the name, and no holder has called within 35 s
//	Absent                  list         Waiting  it has the name, and another member is Holding
//	Holding, Waiting        list         Absent   it lacks the name
//	Absent                  copy         Holding  it is trusted and has the name, and there is no holder
//	Absent                  copy         Waiting  it is trusted and has the name, and another member is Holding
//	Holding, Waiting        copy         Absent   it lacks the name, and the subscription is not brand new
//	Absent, Waiting, Lost   backlog      Holding  it has a subscription, and no later takeover is known
//	Absent, Waiting         backlog      Lost     it has a subscription, but the holder has subscribed later
//	Holding, Waiting        backlog      Absent   it has a removal that is later than the subscription
//	Holding, Waiting        other        Lost     that member takes the lite topic over, or lists it as the holder
//	Waiting                 other        Holding  the holder gives the lite topic up or leaves, and this member is next
//	Holding, Waiting, Lost  leave        Absent   always
//	Holding, Waiting, Lost  time         Absent   the member has been silent for 3 minutes, or the loss is that old
//	Waiting                 time         Holding  the holder has been silent for 3 minutes, and this member is next
//	Holding, Waiting, Lost  restore      Absent   always; a forced change of the site is such an event too
//
// # An exclusive subscription at a failover
//
// A failover is not in the table, because it changes no safe state. The next coordinator resumes the group from the
// newest snapshot ([Group.Resume]). Suppose that the member b has taken a lite topic from the member a:
//
//   - If the takeover was safe, b is still Holding and a is still Lost, even if all proxies have crashed too. The
//     member a gets its notice again, and an outdated list of a cannot take the lite topic back.
//   - If b has got no answer yet, its proxy makes the call again at the next coordinator, or subscribeLite fails.
//   - If the takeover has succeeded without being safe, as at an acting master, a may be Holding again. The proxy of b
//     then delivers its backlog, which repeats the takeover. If the backlog is lost, the next list of b makes b
//     Waiting. The next list of a decides: b gets the lite topic if a has dropped it, and otherwise b gets a notice.
//
// The holder gets messages again 3 s after the start of the next coordinator, or after 15 s if a proxy has crashed
// too. That pause keeps the order of messages that were in flight, and is not a rule of this package.
//
// # Limits
//
// A member must not get a lite topic that it has given up. So subscriptions are dropped where a snapshot may lack
// confirmed unsubscriptions (see [SnapshotOrigin]):
//
//   - After a restore or a forced change of the site, all members wait up to 30 s for their next list.
//   - While most nodes are silent, or if version 0.5.0 has written the snapshot, a member that has lately given a lite
//     topic up waits for its trusted copy or its next list.
//
// What this package does not do: it has no clock, lock or I/O, and knows no message or offset. All times are
// milliseconds since the start of the coordinator.
package lite
