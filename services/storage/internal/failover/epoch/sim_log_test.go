package epoch

import (
	"fmt"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// truncateTo is the log's Truncate or Reset after Rollback, in favour of what node u serves; false: what goes does not fit.
func (s *simState) truncateTo(i, u int, p FollowPlan) bool {
	n, t := &s.n[i], p.NewEnd
	if p.SaveRollback && n.end-p.RollbackFrom > s.c.keep && s.w.enabled(ruleKeep) {
		return false
	}
	from := t
	if p.Reset {
		from = n.first
	}
	for k := from; k < n.end; k++ {
		kept := p.SaveRollback && k >= p.RollbackFrom && n.end-p.RollbackFrom <= s.c.keep
		gone := p.Reset && k < t && epochAt(s.n[u].lin.Epochs, k) == s.rec[n.log[k]].key // there, by retention
		if !kept && !gone {
			s.viol = "P4: truncated without being kept"
		}
	}
	s.dropSlaves(i)
	n.end = t
	if p.Reset { // a new log, whose watermarks begin where it does
		s.resets++
		n.first, n.synced, n.r, n.seen = t, t, t, t
		if s.w.enabled(ruleClipCheckpoint) {
			n.ck = t
		}
		return true
	}
	s.truncations++
	n.synced, n.r, n.seen = min(n.synced, t), min(n.r, t), min(n.seen, t)
	if s.w.enabled(ruleClipCheckpoint) {
		n.ck = min(n.ck, t)
	}
	return true
}

// epochAt returns the epoch that wrote the byte at off, by a list.
func epochAt(l epochs.History, off int64) (id uint64) {
	for _, e := range l {
		if e.Start <= off {
			id = e.ID
		}
	}
	return id
}

// retain is the log's DropBefore: entire files that are on the disk, one or all.
func (s *simState) retain(i, all int) bool {
	n := &s.n[i]
	to := n.first + simFile
	if all > 0 {
		to = n.synced - n.synced%simFile
	}
	if !n.up || to > n.synced || to <= n.first {
		return false
	}
	for k := n.first; k < to; k++ {
		s.rec[n.log[k]].expired = true
	}
	n.first = to
	return true
}

// promised reports whether the record must be somewhere.
func (x *simRecord) promised() bool {
	return x.stat == simOK && x.lost <= x.acks && !x.expired && !x.outvoted && !x.givenUp
}

// giveUp notes what node m gives up when it begins an epoch by force.
func (s *simState) giveUp(m int, epoch epochs.Key) {
	if epoch.Number >= s.forced {
		s.forced, s.forcedID = epoch.Number, epoch.ID
	}
	for r := range s.recs {
		s.rec[r].givenUp = s.rec[r].givenUp || !s.n[m].has(r)
	}
}

// keepOneLog is the remedy of UNRELATED_LOG: the operator keeps the best log, and empties the nodes with another one.
func (s *simState) keepOneLog() {
	best := s.best()
	for i := range s.n {
		if s.related(best, i) {
			continue
		}
		if !s.newLog {
			s.viol = fmt.Sprintf("P5: nodes %d and %d of one group take their logs for unrelated", best, i)
		}
		for r := range s.recs {
			s.rec[r].givenUp = s.rec[r].givenUp || s.rec[r].log == s.n[i].lin.Epochs.First()
		}
		s.apply(simAct{what: "wipe", a: i})
		s.apply(simAct{what: "restart", a: i})
	}
}

// epochBegins notes which records with few acks the new epoch of m did not know of.
func (s *simState) epochBegins(m int) {
	s.begun = append(s.begun, s.n[m].lin.Epochs.Last().Key())
	for r := range s.recs {
		x := &s.rec[r]
		if x.acks >= x.required || x.outvoted || s.n[m].has(r) {
			continue
		}
		x.outvoted = true
		for _, h := range s.polled {
			if s.n[h.NodeID].has(r) {
				x.outvoted = false
			}
		}
	}
	for r := range s.recs {
		if s.rec[r].promised() && !s.n[m].has(r) {
			s.viol = "P2: a new epoch begins without a PUT_OK record"
		}
	}
}

// rivalled reports whether another epoch has begun that is not below p.
func (s *simState) rivalled(p epochs.Key) bool {
	for _, o := range s.begun {
		if o.Number >= p.Number && o.ID != p.ID {
			return true
		}
	}
	return false
}
