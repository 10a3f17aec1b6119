package epoch

import (
	"fmt"
	"strconv"
)

// apply does one event; false: it cannot happen now.
func (s *simState) apply(a simAct) bool {
	ok := s.event(a)
	if ok && a.what != "settle" {
		s.eager()
	}
	return ok
}

func (s *simState) event(a simAct) bool {
	n := &s.n[a.a]
	switch a.what {
	case "put":
		return s.put(a.a, a.c-1)
	case "deliver", "ack", "readable":
		return s.overLink(a)
	case "sync":
		if !n.up || n.synced >= n.end {
			return false
		}
		if a.b == 0 {
			n.synced++
		} else {
			n.synced = n.end
		}
	case "crash", "power", "wipe", "clean", "restart":
		return s.stopOrStart(a)
	case "required":
		return s.configure(a)
	case "agree":
		return s.agree(a.a, a.b)
	case "lead":
		return s.tryLead(a.a, -1)
	case "half":
		return s.tryLead(a.a, a.b)
	case "halfcopy":
		s.stop = a.b
		defer func() { s.stop = -1 }()
		return s.tryLead(a.a, -1)
	case "retain":
		return s.retain(a.a, a.b)
	case "promote":
		return s.promote(a.a, a.b, a.c-1, false)
	case "force":
		return s.promote(a.a, a.b, a.c-1, true)
	case "demote":
		if !n.up || !n.lin.Role.IsMaster() {
			return false
		}
		s.stepDown(a.a)
		s.endPuts(a.a)
	case "cut", "heal":
		if a.a == a.b || s.cut[a.a][a.b] == (a.what == "cut") {
			return false
		}
		s.cut[a.a][a.b], s.cut[a.b][a.a] = a.what == "cut", a.what == "cut"
		if n.link == a.b {
			s.unlink(a.a)
		}
		if s.n[a.b].link == a.a {
			s.unlink(a.b)
		}
	case "follow":
		return s.follow(a.a, a.b, a.c)
	case "settle":
		s.settle()
	case "catchup":
		return s.catchUp(a)
	case "join":
		return s.join(a)
	case "boot":
		ok := s.apply(simAct{what: "restart", a: a.a})
		return s.apply(simAct{what: "lead", a: a.a}) || ok
	default:
		return s.small(a)
	}
	return true
}

func (s *simState) small(a simAct) bool {
	n := &s.n[a.a]
	switch a.what {
	case "lag":
		if n.link < 0 {
			return false
		}
		n.lag = !n.lag
	case "checkpoint":
		if !n.up || n.ck == n.r {
			return false
		}
		n.ck = n.r
	case "degraded":
		p := s.progress(a.a)
		if !n.up || !n.writable || p.InSyncSlaves >= p.RequiredSlaves {
			return false
		}
		r, _ := s.w.readableEnd(p)
		if r <= n.r {
			return false
		}
		n.r = r
	case "timeout":
		s.endPuts(a.a)
	default:
		panic("unknown event " + a.what)
	}
	return true
}

// put appends a record that waits for acks slaves, or for what the group requires (-1).
func (s *simState) put(m, acks int) bool {
	n := &s.n[m]
	if !n.up || !n.writable || s.recs >= simRecords || n.end >= simRecords {
		return false
	}
	if s.c.refuse && s.inSync(m) < n.required {
		return false
	}
	if acks < 0 {
		acks = n.required
	}
	last := n.lin.Epochs.Last().Key()
	x := simRecord{stat: simOther, at: m, off: n.end, key: last.ID, acks: acks, required: n.required}
	x.log, x.givenUp = n.lin.Epochs.First(), last.Number <= s.forced && last.ID != s.forcedID
	x.outvoted = acks < n.required && s.rivalled(last)
	if s.inSync(m) >= acks {
		x.stat = simPending
	}
	s.rec[s.recs] = x
	n.log[n.end] = s.recs
	s.recs++
	n.end++
	return true
}

func (s *simState) overLink(a simAct) bool {
	n := &s.n[a.a]
	if n.link < 0 || !s.reach(a.a, n.link) {
		return false
	}
	u := &s.n[n.link]
	switch a.what {
	case "deliver":
		if n.end < u.first { // removed while it was being sent
			s.unlink(a.a)
			return true
		}
		if u.end <= n.end {
			return false
		}
		n.log[n.end] = u.log[n.end]
		n.end++
		s.caughtUp(a.a)
	case "ack":
		v := n.end
		if n.sync {
			v = n.synced
		}
		if v == n.acked {
			return false
		}
		s.report(a.a, v)
	case "readable":
		v, reported := min(u.r, n.end), n.lin.GroupAcks.WithUpstream(u.lin.GroupAcks, u.writable)
		if v <= n.r && reported == n.lin.GroupAcks {
			return false
		}
		n.r, n.lin.GroupAcks = max(n.r, v), reported
	}
	return true
}

func (s *simState) catchUp(a simAct) (ok bool) {
	for range a.b + 1 {
		ok = s.apply(simAct{what: "deliver", a: a.a}) || ok
	}
	if a.c&1 == 0 {
		ok = s.apply(simAct{what: "ack", a: a.a}) || ok
	}
	if a.c&2 == 0 {
		ok = s.apply(simAct{what: "readable", a: a.a}) || ok
	}
	return ok
}

func (s *simState) stopOrStart(a simAct) bool {
	n := &s.n[a.a]
	switch {
	case a.what == "restart":
		if n.up {
			return false
		}
		s.restart(a.a)
		return true
	case a.what == "crash", a.what == "clean":
		if !n.up {
			return false
		}
	case !n.up && n.synced == n.end:
		return false
	}
	s.down(a.a)
	n.clean = a.what == "clean"
	switch a.what {
	case "clean":
		n.synced, n.ck = n.end, n.r
	case "power":
		n.boot++
		s.lose(a.a, n.synced)
	case "wipe":
		n.boot++
		s.lose(a.a, 0)
		n.lin, n.r, n.ck, n.seen, n.first = Lineage{}, 0, 0, 0, 0
	}
	n.seen = min(n.seen, n.end)
	return true
}

// agree is a writable master's look at its peers, once and again, and each time what slaves learn of it.
func (s *simState) agree(m, again int) (changed bool) {
	for range again + 1 {
		changed = s.watch(m) || changed
		for i := range s.n {
			changed = again > 0 && s.n[i].link == m && s.apply(simAct{what: "readable", a: i}) || changed
		}
	}
	return changed
}

func (s *simState) watch(m int) bool {
	n := &s.n[m]
	if !n.up || !n.writable {
		return false
	}
	next := s.w.afterPeerPoll(n.lin, n.required, s.c.nodes, s.poll(m), s.confirmed(m, s.c.nodes-1) >= n.begun)
	changed := next.GroupAcks != n.lin.GroupAcks || next.EpochHasMajority != n.lin.EpochHasMajority
	n.lin = next
	return changed
}

// join has a node follow a master that accepts writes, with whatever it has, and catch up.
func (s *simState) join(a simAct) (ok bool) {
	for m := range s.n {
		if s.n[m].writable && s.reach(a.a, m) {
			ok = s.follow(a.a, m, 0) || ok
		}
	}
	return s.catchUp(a) || ok
}

// configure restarts a node with another ha.required, after a clean stop or after a crash.
func (s *simState) configure(a simAct) bool {
	n, required := &s.n[a.a], 1+a.b%(s.c.nodes-1)
	if required == n.required {
		return false
	}
	stop := "clean"
	if a.c > 0 {
		stop = "crash"
	}
	s.stopOrStart(simAct{what: stop, a: a.a})
	n.required = required
	return s.apply(simAct{what: "boot", a: a.a})
}

func (s *simState) restart(i int) {
	n := &s.n[i]
	b := StartupFacts{Role: RoleSlave, CleanStop: n.clean, BootID: strconv.Itoa(n.boot), SyncFlush: n.sync, RequiredSlaves: n.required, FirstOffset: n.first, End: n.end}
	if n.lin.Role.IsMaster() {
		b.Role = RoleSyncMaster
	}
	if n.lin.Role == RoleUnset {
		n.lin = NewLineage(b)
	} else {
		n.lin = AfterBoot(n.lin, b)
	}
	n.up, n.acks = true, n.newTracker()
	n.r = min(n.ck, n.end)
	if s.w.enabled(ruleClipCheckpoint) {
		n.ck = n.r
	}
	if s.w.enabled(ruleNewReadable) {
		n.seen = n.r
	}
}

// settle heals everything; an operator promotes the best-ranked node where no node becomes master by itself.
func (s *simState) settle() {
	s.cut = [simMost][simMost]bool{}
	for i := range s.n {
		s.apply(simAct{what: "restart", a: i})
	}
	s.keepOneLog()
	stuck, tries := false, 0
	for range 80 {
		progress := false
		for i := range s.n {
			progress = s.apply(simAct{what: "lead", a: i}) || progress
		}
		m, again := s.oneMaster()
		if again {
			continue
		}
		if (m < 0 || stuck) && !progress {
			stuck = false
			if best := s.best(); s.apply(simAct{what: "promote", a: best, b: 1<<s.c.nodes - 1}) {
				progress, m = true, best
			}
		}
		if m >= 0 {
			progress = s.replicate(m) || progress
			progress = s.apply(simAct{what: "agree", a: m}) || progress
		}
		if s.viol != "" {
			return
		}
		if progress {
			continue
		}
		if m < 0 {
			s.viol = "P5: no writable master though the operator promotes by the rule"
			return
		}
		if i := s.outvoted(m); i >= 0 && s.c.keep >= simRecords {
			s.viol = fmt.Sprintf("P5: node %d has promised another epoch of the number that most have promised node %d, and cannot follow", i, m)
			return
		}
		if s.c.keep >= simRecords && tries < 4 && !s.allFollow(m) {
			stuck = true
			tries++
			continue
		}
		s.settled(m)
		return
	}
	s.viol = "P5: it does not settle"
}

// oneMaster returns the writable master; again: there were several, and those that learn of a newer epoch have stepped down.
func (s *simState) oneMaster() (m int, again bool) {
	m = -1
	for i := range s.n {
		if !s.n[i].writable {
			continue
		}
		if peers := s.poll(i); Outranked(s.n[i].lin, peers) || HasEpochConflict(s.n[i].lin, peers) {
			s.stepDown(i)
			return -1, true
		}
		m = i
	}
	return m, false
}

func (s *simState) best() (best int) {
	rank := func(i int) Rank { return s.w.rankLog(s.n[i].lin.Epochs, s.n[i].end) }
	for i := range s.n {
		if RanksBelow(rank(best), rank(i)) {
			best = i
		}
	}
	return best
}

func (s *simState) allFollow(m int) bool {
	for i := range s.n {
		if i != m && s.n[i].link != m {
			return false
		}
	}
	return true
}

// outvoted returns a node that does not follow master m as it has promised another candidate with the same number, though that one
// could never become master; -1: none.
func (s *simState) outvoted(m int) int {
	last, voters := s.n[m].lin.Epochs.Last().Key(), 0
	for i := range s.n {
		if s.n[i].lin.Promised == last {
			voters++
		}
	}
	for i := range s.n {
		if l := s.n[i].lin; l.Role == RoleSlave && l.Promised.Number == last.Number && l.Promised.ID != last.ID && l.Epochs.Last().Epoch < last.Number && 2*voters > s.c.nodes {
			return i
		}
	}
	return -1
}

// replicate lets every slave follow m and catch up.
func (s *simState) replicate(m int) (progress bool) {
	do := func(what string, a, b int) {
		progress = s.apply(simAct{what: what, a: a, b: b}) || progress
	}
	for i := range s.n {
		n := &s.n[i]
		if i == m {
			continue
		}
		if n.link >= 0 && n.link != m {
			s.unlink(i)
			progress = true
		}
		if n.link < 0 {
			do("follow", i, m)
		}
		for s.apply(simAct{what: "deliver", a: i}) {
			progress = true
		}
		if n.sync {
			s.apply(simAct{what: "sync", a: i, b: 1})
		}
		do("ack", i, 0)
		do("readable", i, 0)
	}
	if s.n[m].sync {
		s.apply(simAct{what: "sync", a: m, b: 1})
	}
	return progress
}

// settled holds P2, P3 and P5 against a quiet cluster.
func (s *simState) settled(m int) {
	p, all := &s.n[m], true
	for i := range s.n {
		n := &s.n[i]
		same := i == m || n.link == m && n.end == p.end
		for k := max(n.first, p.first); same && k < p.end; k++ {
			same = n.log[k] == p.log[k]
		}
		if !same && s.c.keep >= simRecords {
			s.viol = "P5: settled, but a node does not follow or its log differs"
			return
		}
		all = all && same // else its rollback folder is too small
	}
	for i := range s.n {
		if got := s.n[i].lin.GroupAcks; all && got != (RequiredAcks{p.required, p.required, 0}) {
			s.viol = fmt.Sprintf("P5: settled, but node %d goes by %v, the master's ha.required is %d", i, got, p.required)
		}
	}
	for r := range s.recs {
		x := &s.rec[r]
		switch {
		case p.has(r), x.givenUp:
		case x.promised():
			s.viol = "P2: a PUT_OK record is not in the settled master's log"
		case x.seen && s.c.refuse && x.lost <= x.required && !x.expired:
			s.viol = "P3: a record that a reader saw has vanished"
		}
	}
}
