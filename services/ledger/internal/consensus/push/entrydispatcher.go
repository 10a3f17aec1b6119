package push

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// Due appends to v.Out the pushes that the follower should get now, including retries. The leader calls it after every
// batch of inputs.
func (d *Dispatcher) Due(v *View) {
	if d.Match != d.progress || d.Match == v.Log.Last {
		d.ProgressAt, d.progress = v.Now, d.Match
	}
	if d.State == Appending && len(d.inflight) > 0 && v.Now-d.inflight[0].sent >= v.Limits.Retry {
		v.Retries++
		// The follower may be down, so send one small COMPARE instead of repeating all batches.
		d.compare(v.Log.End())
	}
	if d.State == Appending && d.Next-1 < v.Log.Base.Index || d.State == Truncating && d.probe.Index < v.Log.Base.Index {
		d.compare(v.Log.End()) // The leader has meanwhile purged the entries that the follower needs.
	}
	d.HeldBack = false
	switch d.State {
	case Comparing, Truncating:
		d.ask(v)
	default:
		d.pushEntries(v)
		d.pushCommit(v)
	}
}

// ask sends the COMPARE or TRUNCATE of the current state. Only one such request is outstanding at a time, and it is
// repeated after Limits.Retry.
func (d *Dispatcher) ask(v *View) {
	if d.asked && v.Now-d.askedAt < v.Limits.Retry {
		return
	}
	if d.asked {
		v.Retries++
	}
	d.asked, d.askedAt = true, v.Now
	m := raft.Message{Type: raft.Compare, Index: d.probe.Index, LogTerm: d.probe.Term, Seq: d.Seq}
	if d.State == Truncating {
		m.Type, m.Reset, m.Nonce = raft.Truncate, d.reset, d.nonce
	}
	if d.reset {
		// The follower will empty its log, so it must be told who the members are as of probe. BaseRecord is that list,
		// because Due has ensured that probe is still the entry just before the leader's first entry.
		m.Base = v.BaseRecord
	}
	v.send(d, m)
}

// pushEntries sends Appends until the follower has been sent all entries, or until a limit or the quota stops it.
func (d *Dispatcher) pushEntries(v *View) {
	end := v.Log.Last
	if d.NonVoter {
		// A non-voter gets only committed entries. Otherwise it could have the longest log when it is promoted. It
		// would then refuse every candidate, and could not run for election itself until it learned of the promotion.
		end = v.Committed
	}
	for d.Next <= end && len(d.inflight) < v.Limits.MaxInflightBatches {
		entries := int(min(raft.Index(v.Limits.MaxInflightEntries)-d.InflightEntries, end-d.Next+1))
		bytes := v.Limits.MaxInflightBytes - d.InflightBytes
		if entries <= 0 || bytes <= 0 {
			return
		}
		quota := d.quotaInForce(v)
		if quota != nil {
			if bytes = min(bytes, quota.Allowance(v.Now)); bytes == 0 {
				d.HeldBack, v.Delayed = true, true
				return
			}
		}
		n, size := v.extent(d.Next, min(entries, v.Limits.MaxBatchEntries), min(bytes, v.Limits.MaxBatchBytes))
		if n <= 0 {
			return // The log cannot read the entry now. The next call of Due tries again.
		}
		if quota != nil {
			quota.Spend(v.Now, size)
		}
		last := d.Next + raft.Index(n) - 1
		before, _ := v.Log.Term(d.Next - 1)
		commit := min(v.Committed, last)
		v.send(d, raft.Message{
			Type: raft.Append, Index: d.Next - 1, LogTerm: before, Count: n, Bytes: size, Commit: commit, Seq: d.Seq,
		})
		d.inflight = append(d.inflight, batch{last: last, entries: raft.Index(n), bytes: size, sent: v.Now})
		d.InflightEntries += raft.Index(n)
		d.InflightBytes += size
		d.Next = last + 1
		d.commitSent, d.commitAt = max(d.commitSent, commit), v.Now
		d.Busy, d.appendAt = v.Now-d.appendAt < v.Limits.CommitDelay, v.Now
	}
}

// extent returns the number and total size of the entries of a batch that begins at first. A batch consists either of
// written entries or of pending ones, never of both.
func (v *View) extent(first raft.Index, maxEntries int, maxBytes int64) (count int, bytes int64) {
	if first <= v.Written {
		return v.Store.Extent(first, v.Written, maxEntries, maxBytes)
	}
	for i := first - v.Written - 1; i < raft.Index(len(v.Pending)) && count < maxEntries; i++ {
		size := int64(v.Pending[i].Size)
		if count > 0 && bytes+size > maxBytes {
			break
		}
		count++
		bytes += size
	}
	return count, bytes
}

// pushCommit sends a COMMIT if no Append has carried the current commit index to the follower. It repeats the COMMIT
// after Limits.Retry until the follower reports that index.
func (d *Dispatcher) pushCommit(v *View) {
	want := min(v.Committed, d.Match)
	if d.Commit >= want || d.commitSent >= want && v.Now-d.commitAt < v.Limits.Retry {
		return
	}
	if d.Busy && v.Now-d.appendAt < v.Limits.CommitDelay {
		v.Delayed = true
		return
	}
	t, ok := v.Log.Term(d.Match)
	if !ok {
		return
	}
	v.send(d, raft.Message{Type: raft.Commit, Index: d.Match, LogTerm: t, Commit: want, Seq: d.Seq})
	d.commitSent, d.commitAt = want, v.Now
}

// Answered handles the follower's answer to a push. It returns OK, or the reason why the answer was rejected.
func (d *Dispatcher) Answered(v *View, m *raft.Message) raft.Reason {
	if m.Seq > d.Seq || m.Refused == raft.OK && m.Type != raft.CompareAnswer && m.Index > v.Log.Last {
		return raft.BadMessage
	}
	d.noteAnswer(v, m)
	d.answeredAt = v.Now
	d.Commit = max(d.Commit, m.Commit)
	return d.onPushAnswer(v, m)
}

func (d *Dispatcher) noteAnswer(v *View, m *raft.Message) {
	d.Learner = m.Learner
	if !d.Learner {
		d.LastAnswer = v.Now
	}
}

// HeartbeatAnswered handles the follower's answer to a heartbeat. If the answer shows that the follower has lost
// entries, a new comparison begins.
func (d *Dispatcher) HeartbeatAnswered(v *View, m *raft.Message) {
	d.noteAnswer(v, m)
	if d.HeldBack {
		// Waiting for the quota counts as progress. Otherwise, during the long wait after a large entry, a purge could
		// remove entries that the follower still needs.
		d.ProgressAt = v.Now
	}
	if m.Round >= d.Round {
		d.Full = m.Full
	}
	if !d.Learner {
		d.Round = max(d.Round, m.Round)
		// A follower that refuses votes for a shorter time than the leader assumes supports a shorter lease.
		short := v.Silence - max(0, m.Silence)
		d.Lease = max(d.Lease, m.Sent-max(0, short))
	}
	if m.Sent <= d.answeredAt {
		return // The answer may be older than the last answer to a push, so its End and Commit may be outdated.
	}
	d.Commit = m.Commit
	if d.State == Appending && len(d.inflight) == 0 && m.End < d.Match {
		d.compare(v.Log.End()) // The follower has lost entries that it had acknowledged.
	}
}

// Reconfirm compares the logs again if an idle follower has acknowledged its last entries only while it was recovering
// from a loss of data. Such acknowledgements count for no quorum. If the follower has regained its vote since then, its
// answer acknowledges the entries again, and they now count. If it is still recovering and has restarted, it learns
// again that its log matches the leader's log, which it must know to regain its vote. While entries are being appended,
// the next Append has the same effects.
func (d *Dispatcher) Reconfirm(v *View) {
	if d.State == Appending && len(d.inflight) == 0 && d.Match == v.Log.Last && (d.Learner || d.Acked < d.Match) {
		d.compare(v.Log.End())
	}
}

func (d *Dispatcher) onPushAnswer(v *View, m *raft.Message) raft.Reason {
	current := m.Seq == d.Seq
	d.Refused = m.Refused
	switch {
	case m.Refused == raft.OK && (m.Type == raft.AppendAnswer || m.Type == raft.CommitAnswer):
		d.ack(m.Index) // An acknowledgement is valid for the whole term, however late it arrives.
	case !current:
		return raft.StaleAnswer
	case m.Refused == raft.OK && m.Type == raft.TruncateAnswer:
		if d.reset {
			d.Resets++
		}
		d.Conflicts = false
		d.enter(Appending)
		d.Next = m.Index + 1
		d.Match = m.Index
		d.ack(m.Index)
	case m.Refused == raft.OK || m.Refused == raft.Gap || m.Refused == raft.Conflict || m.Refused == raft.TruncateStale:
		if r := d.locate(v, m); r != raft.OK {
			return r
		}
	default: // An immediate retry would be refused again, so the next COMPARE waits for Limits.Retry.
		d.Conflicts = d.Conflicts || d.reset && m.Refused == raft.CommittedConflict
		d.compare(v.Log.End())
		d.asked, d.askedAt = true, v.Now
		return raft.OK
	}
	return raft.OK
}

// locate performs one step of the search for the last common entry. The answer m gives a hint: the follower's entry at
// m.Index has the term m.LogTerm. Each step skips a whole term of one of the two logs, so the number of steps depends
// on the number of terms, not of entries.
func (d *Dispatcher) locate(v *View, m *raft.Message) raft.Reason {
	hint := raft.Mark{Index: m.Index, Term: m.LogTerm}
	d.nonce = m.Nonce
	switch {
	case v.Log.Has(hint):
		d.common(hint, m.End)
	case hint.Index <= m.Commit && hint.Index >= v.Log.Base.Index:
		// The follower has committed an entry that this leader does not have.
		d.Conflicts = true
		d.compare(v.mark(hint.Index)) // The next COMPARE shows the conflict to the follower too.
		d.asked, d.askedAt = true, v.Now
		return raft.CommittedConflict
	case hint.Index <= v.Log.Base.Index:
		d.enter(Truncating)
		d.probe, d.reset = v.Log.Base, true
	default:
		d.compare(v.Log.Floor(hint))
	}
	return raft.OK
}

// common ends the search: at is the last common entry, and end is the follower's last index. If the follower has
// entries after at, they are truncated first. Otherwise appending begins at once.
func (d *Dispatcher) common(at raft.Mark, end raft.Index) {
	d.Conflicts = false
	d.enter(Appending)
	d.Match, d.Next = at.Index, at.Index+1
	d.ack(at.Index)
	if end > at.Index {
		d.enter(Truncating)
		d.probe = at
	}
}
