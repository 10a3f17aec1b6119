package epoch

import "slices"

// unlink ends the link to the upstream.
func (n *timedNode) unlink() {
	if n.link != None {
		n.w.nodes[n.link].acked[n.id], n.link = None, None
	}
}

func (n *timedNode) dropLinks() {
	n.unlink()
	for _, p := range n.w.nodes {
		if p.link == n.id {
			p.unlink()
		}
	}
}

func (n *timedNode) follow(s LocalState) {
	peer, _ := n.e.MasterToFollow(s)
	if peer != None && n.peers[peer].id == n.link || n.link != None && !n.w.rules.enabled(ruleNewest) {
		return
	}
	n.unlink()
	if peer == None || !n.reaches(n.peers[peer]) {
		return
	}
	d := n.w.rules.decideFollowWithoutPromise(n.lin, n.e.RespondingPeers(s), len(n.peers)+1, n.required)
	n.lin = d.NextLineage
	if d.Granted && n.connect(n.peers[peer], SlaveState{}) {
		n.note("follows")
	}
}

func (n *timedNode) copyFrom(id int64, source *PeerState) {
	u := n.w.nodes[id]
	n.unlink()
	if !n.reaches(u) || !n.connect(u, SlaveState{CopiesToLead: true, CopySource: source}) {
		n.lose()
		return
	}
	n.phase, n.want, n.deadline = copying, u.end(), n.clock+timedTimeout
	n.note("copies")
}

// connect is a Follow call and what the node does about its first answer.
func (n *timedNode) connect(u *timedNode, o SlaveState) bool {
	w, l := n.w, n.lin
	if o.CopiesToLead {
		l = LineageForCopying(l, n.end())
	}
	up := UpstreamState{NodeID: int64(u.id), Lineage: u.lin, Writable: u.writable, End: u.end(), FileSize: timedFile}
	for p := u; p.link != None; p = w.nodes[p.link] {
		up.PathToMaster = append(up.PathToMaster, int64(p.link))
	}
	r := FollowRequest{NodeID: int64(n.id), Epochs: l.Epochs, Promised: l.Promised, End: n.end()}
	a, down := w.rules.decideFollow(up, r)
	if down {
		u.outranked()
	}
	o.Lineage, o.End, o.FileSize = n.lin, n.end(), timedFile
	p := w.rules.decideFollowPlan(o, a)
	if p.Refused || p.CompareLogs || p.SaveRollback && !n.appends() {
		return false
	}
	if p.Truncate || p.Reset {
		n.truncate(p)
	}
	if p.DropSlaveLinks {
		n.dropLinks()
	}
	if len(n.log) > len(u.log) || !slices.Equal(n.log, u.log[:len(n.log)]) {
		w.fail("P1: node %d streams from node %d, whose log differs", n.id, u.id)
		return false
	}
	n.lin, n.link, n.want, n.linked = p.NextLineage, u.id, p.CatchUpEnd, w.step
	n.flushFirst(false)
	n.giveUpAside()
	return true
}

func (n *timedNode) truncate(p FollowPlan) {
	to := int(p.NewEnd / recordBytes)
	if !p.SaveRollback || p.RollbackFrom > p.NewEnd {
		n.w.fail("P4: node %d truncates what it has not kept", n.id)
	}
	for at := to; at < n.readable; at++ {
		if n.w.records[n.log[at]].protected() {
			n.w.fail("P6: node %d truncates record %d, which it has shown", n.id, at)
		}
	}
	n.log, n.synced, n.readable = n.log[:to], min(n.synced, to), min(n.readable, to)
	n.note("truncates")
}

// loseFrom is the end of the machine, which loses the records from an index on.
func (n *timedNode) loseFrom(at int) {
	if n.writable && at < n.begun && !n.wiping {
		n.note("falls short of its epoch")
	}
	n.stop(false)
	for _, id := range n.log[at:] {
		if r := &n.w.records[id]; r.epoch == 0 || r.required > 0 || at == 0 && n.wiping {
			r.lost++
		}
	}
	n.log, n.synced = n.log[:at], at
	n.boots++
}

// endsFlush reports whether a flush that puts wait for ends in this step.
func (n *timedNode) endsFlush() bool {
	return !n.stalled && (!n.backlogged || n.w.step%(2*tickSteps) == 0)
}

// replicate is one step of the log: a flush, and puts or the stream from the upstream.
func (n *timedNode) replicate() {
	w := n.w
	if n.synced < len(n.log) && n.endsFlush() && (w.syncFlush.has(n.id) || !n.backlogged && w.chance(5)) {
		n.synced = len(n.log)
	}
	if n.writable {
		n.serve()
	}
	if n.link == None {
		return
	}
	u := w.nodes[n.link]
	if (w.blocked[n.id][u.id] || w.blocked[u.id][n.id]) && w.chance(4) {
		n.unlink()
		return
	}
	if !w.blocked[u.id][n.id] && u.runs() && n.appends() {
		n.receive(u)
	}
	if !w.blocked[n.id][u.id] && u.members.has(n.id) && w.chance(80) {
		u.acked[n.id] = len(n.log)
		if n.lin.SyncFlush {
			u.acked[n.id] = n.synced
		}
	}
}

func (n *timedNode) receive(u *timedNode) {
	if len(n.log) < len(u.log) && n.w.chance(80) {
		n.log = append(n.log, u.log[len(n.log)])
		if n.phase == copying {
			n.deadline = n.clock + timedTimeout
		}
	}
	if n.phase == copying {
		return
	}
	n.readable = max(n.readable, min(u.readable, len(n.log)))
	n.lin.GroupAcks = n.lin.GroupAcks.WithUpstream(u.lin.GroupAcks, u.writable)
	if (n.lin.LacksHistory || n.lin.Unclean) && n.want >= 0 && n.end() >= n.want {
		n.lin, n.synced = AfterCatchUp(n.lin, n.end(), n.required), len(n.log)
		n.note("complete")
	}
}

// confirmed returns how many records k slaves have reported; None with fewer slaves.
func (n *timedNode) confirmed(k int) int {
	acked := n.acked
	slices.Sort(acked[:])
	return acked[simMost-k]
}

func (n *timedNode) put() {
	w := n.w
	r := timedRecord{at: len(n.log), put: w.step, stale: w.newest > n.lin.Promised.Number}
	if n.members&^(w.before.members&w.after.members) != 0 {
		r.lost++
	}
	w.records = append(w.records, r)
	n.log = append(n.log, len(w.records)-1)
}

// serve takes a put at each tick, and confirms and shows what Readable allows.
func (n *timedNode) serve() {
	w, acked := n.w, n.confirmed(n.required)
	p := MasterProgress{
		Written: n.end(), Flushed: int64(n.synced) * recordBytes, Acked: int64(acked) * recordBytes, RequiredSlaves: n.required,
		EpochStart: n.lin.Epochs[len(n.lin.Epochs)-1].Start,
		SyncMaster: true, SyncFlush: w.syncFlush.has(n.id), NeedsReplicas: w.rules.enabled(ruleRefuse),
	}
	if n.witness != 0 {
		acked = n.confirmedInPair()
		p.Acked, p.Flushed = int64(acked)*recordBytes, int64(n.synced)*recordBytes
	}
	if acked != None {
		p.InSyncSlaves = n.required
	}
	for to, _ := w.rules.readableEnd(p); n.readable < int(to/recordBytes); n.readable++ {
		n.show(n.log[n.readable], n.readable >= n.begun && n.readable < acked)
	}
	takes := w.step%tickSteps == 0 && n.appends() && n.clock >= n.drainEnd && (acked != None || !p.NeedsReplicas)
	if takes && (!n.failover || n.e.CannotServeReason(n.self()) == "") {
		n.put()
	}
}

// show lets readers see a record. ok: its put gets PUT_OK.
func (n *timedNode) show(id int, ok bool) {
	w, r := n.w, &n.w.records[id]
	if r.epoch == 0 {
		r.epoch, r.required = n.lin.Promised.Number, n.required
		if n.witness != 0 && r.at >= n.ackedUpTo { // it has one copy, which no loss of power may take
			r.required = 0
		}
	}
	if ok {
		r.ok, w.lastPut, w.lastOK = true, r.put, w.step
	}
	w.checkHas(w.newest, w.newestLog, id)
	if ok && r.stale {
		w.fail("P7: node %d confirms a put that began after epoch %d", n.id, w.newest)
	}
}
