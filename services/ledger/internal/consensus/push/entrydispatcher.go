package push

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// Due puts what is due to the follower into v.Out. Call it whenever anything may have changed.
func (d *Dispatcher) Due(v *View) {
	if d.Match != d.progress || d.Match == v.Log.Last {
		d.ProgressAt, d.progress = v.Now, d.Match
	}
	if d.State == Appending && len(d.inflight) > 0 && v.Now-d.inflight[0].sent >= v.Limits.Retry {
		v.Retries++
		d.compare(v.Log.End()) // one small question instead of the whole pipeline again: the follower may be gone
	}
	if d.State == Appending && d.Next-1 < v.Log.Base.Index || d.State == Truncating && d.probe.Index < v.Log.Base.Index {
		d.compare(v.Log.End()) // purged in the meantime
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

// ask sends the one COMPARE or TRUNCATE that is out at a time.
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
	if d.reset { // Due has seen to it that the probe is the base
		m.Base = v.BaseRecord
	}
	v.send(d, m)
}

// pushEntries fills the pipeline up to its limits.
func (d *Dispatcher) pushEntries(v *View) {
	end := v.Log.Last
	if d.NonVoter { // else one that may not stand could have the longest log, and refuse every candidate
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
			return // the log cannot read it now; the next Ready asks again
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

// extent measures the next batch, from the log or from what is about to be saved.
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

// pushCommit sends the commit index to a follower that gets no Append.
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

// Answered takes the answer to a push.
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

// HeartbeatAnswered takes the answer to a heartbeat, which also shows that a follower lost its log.
func (d *Dispatcher) HeartbeatAnswered(v *View, m *raft.Message) {
	d.noteAnswer(v, m)
	if d.HeldBack { // The wait after a large entry must not let a purge overtake the follower.
		d.ProgressAt = v.Now
	}
	if m.Round >= d.Round {
		d.Full = m.Full
	}
	if !d.Learner {
		d.Round = max(d.Round, m.Round)
		short := v.Silence - max(0, m.Silence) // who is silent for less grants less
		d.Lease = max(d.Lease, m.Sent-max(0, short))
	}
	if m.Sent <= d.answeredAt {
		return // it may have been on its way while the follower's log grew
	}
	d.Commit = m.Commit
	if d.State == Appending && len(d.inflight) == 0 && m.End < d.Match {
		d.compare(v.Log.End()) // it lost what it had
	}
}

// Reconfirm compares again with a follower that has acknowledged entries only while it was no voter. One that was
// restarted learns from it that its log is the leader's, and one that is a voter by now is counted. In a group that
// appends, the next push does the same.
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
		d.ack(m.Index) // true for the whole term, however late it comes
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
	default: // refused for a reason that asking again at once would not change
		d.Conflicts = d.Conflicts || d.reset && m.Refused == raft.CommittedConflict
		d.compare(v.Log.End())
		d.asked, d.askedAt = true, v.Now
		return raft.OK
	}
	return raft.OK
}

// locate brings COMPARE one step on: the follower's entry at m.Index has m.LogTerm. Each answer skips a complete term of one
// side, so that the common entry is found in O(terms).
func (d *Dispatcher) locate(v *View, m *raft.Message) raft.Reason {
	hint := raft.Mark{Index: m.Index, Term: m.LogTerm}
	d.nonce = m.Nonce
	switch {
	case v.Log.Has(hint):
		d.common(hint, m.End)
	case hint.Index <= m.Commit && hint.Index >= v.Log.Base.Index: // a committed entry that this leader does not have
		d.Conflicts = true
		d.compare(v.mark(hint.Index)) // shows the follower the local entry at that index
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

// common begins to append after the last common entry, after a TRUNCATE where the follower has more.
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
