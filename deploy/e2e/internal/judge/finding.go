package judge

import "fmt"

// Check names a promise.
type Check string

// The checks. Those of messages, acknowledgements, tables and restores are made in this package.
const (
	// Lost: a confirmed message is in no queue, and retention has not removed it.
	Lost Check = "lost"
	// Skipped: a message is in its queue, and its group has neither consumed it nor made it a dead letter.
	Skipped Check = "skipped"
	// Phantom: a message is stored, although its send was refused or never made.
	Phantom Check = "phantom"
	// Misplaced: a message is not at the place at which it was confirmed or read.
	Misplaced Check = "misplaced"
	// Repeated: a consumer has got a message more often than the run allows.
	Repeated Check = "repeated"
	// Overlapping: two listeners of an ordered group have worked on one key, or in one queue, at the same time.
	Overlapping Check = "overlapping"
	// KeyMoved: an ordering key has gone to another queue, although its topic's queues have not changed. Or a living
	// lite topic has gone to another broker group.
	KeyMoved Check = "key-moved"
	// DeadTooSoon: a message is a dead letter before it has had its attempts.
	DeadTooSoon Check = "dead-too-soon"
	// RetriedTooOften: a message has more retries than its failures explain, or than its group allows.
	RetriedTooOften Check = "retried-too-often"
	// Misreported: a group's lag, or its count of removed messages, disagrees with the account.
	Misreported Check = "misreported"
	// Uncounted: retention has removed more unconsumed messages than the lag reports.
	Uncounted Check = "uncounted"
	// Reordered: a message has come before an earlier one of its key.
	Reordered Check = "reordered"
	// PassedOver: a message has waited while a less urgent one was handed out.
	PassedOver Check = "passed-over"
	// Unsubscribed: a message of a lite topic has come to a member that had no subscription to it.
	Unsubscribed Check = "unsubscribed"
	// Unnotified: a client of an exclusive group is not notified that it has lost a lite topic.
	Unnotified Check = "unnotified"
	// Evicted: a client is notified that it has lost a lite topic, although its application was the last to subscribe.
	Evicted Check = "evicted"
	// Withheld: a message of a lite topic is ready, and a subscriber that asks for messages does not get it.
	Withheld Check = "withheld"
	// Unfiltered: a message has come to a member whose filter rejects it.
	Unfiltered Check = "unfiltered"
	// Early: a delayed message has come before its time.
	Early Check = "early"
	// Uncommitted: the message of a transaction has come without a commit.
	Uncommitted Check = "uncommitted"
	// StoredTwice: a broker group has more copies of a message than its producer's tries explain.
	StoredTwice Check = "stored-twice"
	// AckUndone: a message has come again, although the coordinator must have known its acknowledgement.
	AckUndone Check = "ack-undone"
	// ResetUndone: a message has not come again after a reset that all nodes have saved.
	ResetUndone Check = "reset-undone"
	// OldMessage: a group that starts at the latest message has got an old one, or one of a deleted topic has come.
	OldMessage Check = "old-message"
	// ResendLost: a dead letter was resent, and has not come again.
	ResendLost Check = "resend-lost"
	// DrainedTooSoon: a broker group has counted as drained, although a consumer group still needed it.
	DrainedTooSoon Check = "drained-too-soon"
	// TableUndone: a change of a topic, a group or an account is gone.
	TableUndone Check = "table-undone"
	// AccountsDiffer: the processes of a healthy cluster have different accounts, or report a problem with them.
	AccountsDiffer Check = "accounts-differ"
	// GroupStalls: a broker group takes no puts under faults that it has to bear.
	GroupStalls Check = "group-stalls"
	// ClientStalls: a client is not served under such faults.
	ClientStalls Check = "client-stalls"
	// Noticed: a send has failed, or a client has paused, in an event that applications must not notice.
	Noticed Check = "noticed"
	// Collapse: an overloaded broker group confirms too little of what it could carry.
	Collapse Check = "collapse"
	// CrowdedOut: a light producer is not served beside the producers that cause an overload. Or a request
	// of a healthy client fails beside a crowd.
	CrowdedOut Check = "crowded-out"
	// NeedlessRefusal: a send is refused as busy, although the load is below the capacity on average.
	NeedlessRefusal Check = "needless-refusal"
	// NeedlessClose: a proxy has closed the connection of a consumer that was reading, however slowly.
	NeedlessClose Check = "needless-close"
	// OverMemory: a proxy's process holds more than its memory limit.
	OverMemory Check = "over-memory"
	// OverQuota: more sends of an account are stored than its quota allows.
	OverQuota Check = "over-quota"
	// NeedlessElection: a broker group has begun more epochs than a single fault or planned step explains.
	NeedlessElection Check = "needless-election"
	// StatusWrong: the status reports no problem while puts fail, or a failover that does not come. Or it does not
	// name a disaster.
	StatusWrong Check = "status-wrong"
	// NoRecovery: all faults are healed, and the status still reports a problem. Or sends still fail after an overload.
	NoRecovery Check = "no-recovery"
	// LagStays: the producers have stopped, and a group keeps lag.
	LagStays Check = "lag-stays"
	// LogsDiffer: the nodes of a healthy group have different logs.
	LogsDiffer Check = "logs-differ"
	// TablesDiffer: the config sync nodes of a healthy group have different tables.
	TablesDiffer Check = "tables-differ"
	// TraceWrong: a trace is in fragments, is too large, has a negative duration, or holds a secret.
	TraceWrong Check = "trace-wrong"
	// EventMissing: the saved history lacks the beginning of an epoch.
	EventMissing Check = "event-missing"
	// RestoreFails: the archive cannot be restored, and neither its window, its end nor a gap explains that.
	RestoreFails Check = "restore-fails"
	// RestoreDiffers: a restored log is no stretch of a node's log, or ends elsewhere than at its time.
	RestoreDiffers Check = "restore-differs"
	// RestoreSkips: a restored consumer offset lies beyond its queue's end, or beyond an unconsumed message.
	RestoreSkips Check = "restore-skips"
	// RestoreLacksTopic: a restored folder lacks the topic of a record that is older than its tables.
	RestoreLacksTopic Check = "restore-lacks-topic"
	// ArchiveBehind: the producers have stopped, and a restore lacks a part of the master's log.
	ArchiveBehind Check = "archive-behind"
	// ArchiveGap: the archive records a gap that no full disk explains.
	ArchiveGap Check = "archive-gap"
	// ExpiredEarly: a pack is deleted before each of its messages has been expired for a day, or a wrong clock
	// removes a file that the master keeps.
	ExpiredEarly Check = "expired-early"
	// DeposedDeletes: a master deletes objects, although the bucket has long had another epoch that is as high.
	DeposedDeletes Check = "deposed-deletes"
	// FenceFails: a node of the site that was replaced takes sends, although it has reached the other site.
	FenceFails Check = "fence-fails"
	// DrillLeaks: a standby in a drill changes the archive.
	DrillLeaks Check = "drill-leaks"
	// ProcessFails: a process has ended by itself, or has stopped with an error.
	ProcessFails Check = "process-fails"
	// CallFails: a call of the simulation itself has failed at a healthy cluster.
	CallFails Check = "call-fails"
)

// Finding is a broken promise.
type Finding struct {
	Check Check
	Text  string
}

// Findingf makes a Finding.
func Findingf(c Check, format string, args ...any) Finding {
	return Finding{c, fmt.Sprintf(format, args...)}
}
