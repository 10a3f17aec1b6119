package epoch

import (
	"fmt"
	"slices"
)

// A node may come back without its folder, or with a shorter log, as when a disk is not mounted. The functions here
// decide whether the other nodes can replace what it had. If they cannot, giving it up is left to the operator.

// blank reports whether the node has no history: it is new, or has lost its lineage.
func (h PeerState) blank() bool { return len(h.Epochs) == 0 }

// short reports whether the log lacks bytes that were on the node's disk. A loss of power takes none of those.
func (h PeerState) short() bool { return !h.Complete && h.Held > h.End }

func (h PeerState) bereft() bool { return h.blank() || h.short() }

func (h PeerState) rank() Rank { return disabledRules(0).rank(h.Epochs, h.End) }

// state returns what this file needs to know of a node whose log ends at end.
func (l Lineage) state(end int64) PeerState {
	return PeerState{Epochs: l.Epochs, End: end, Held: l.Held, Complete: l.Complete(), Empty: l.Empty}
}

// logs returns the states of this node and of its peers, this node's first.
func (s LeadState) logs() []PeerState {
	own := s.Lineage.state(s.End)
	own.NodeID, own.Accepted = s.NodeID, true
	return append([]PeerState{own}, s.Peers...)
}

// vouches reports whether no node but h has confirmed messages that h never had.
func (r Record) vouches(h PeerState) bool {
	return r.ID != 0 && (len(r.Nodes) == 0 || slices.Contains(r.Nodes, h.NodeID) || h.rank().Epoch > r.Epoch.Number)
}

// hasAllConfirmed reports whether the best log of the nodes that take part surely has every confirmed message. All
// nodes together also elect a master where that is not sure, as after a loss of power everywhere.
func (s LeadState) hasAllConfirmed() bool {
	logs := slices.DeleteFunc(s.logs(), func(h PeerState) bool { return s.Asked.Number > 0 && !h.Accepted })
	complete := slices.DeleteFunc(slices.Clone(logs), func(h PeerState) bool { return !h.Complete })
	switch r := s.required(); {
	case !slices.ContainsFunc(logs, func(h PeerState) bool { return h.End >= s.Record.Shared }): // a restored copy
		return false
	case s.WitnessElects:
		return true
	case !s.Sync || len(complete) < max(1, s.N-r.Least):
		return false
	case r.Witness == 0:
		return true
	}
	// What a master has confirmed alone was on its disk. An empty candidate has copied its peer's epochs by now.
	intact := len(logs) == s.N && !slices.ContainsFunc(logs, func(h PeerState) bool { return h.bereft() || h.Empty })
	return intact || !s.WitnessSilent && slices.ContainsFunc(complete, s.Record.vouches)
}

// missingCopy lets a node wait where a log is missing that may be the only one with some messages.
func missingCopy(s LeadState) (LeadDecision, bool) {
	writable := slices.ContainsFunc(s.Peers, func(h PeerState) bool { return h.WritableMaster })
	if s.Force || s.WitnessElects || s.N == 1 || writable {
		return LeadDecision{}, false
	}
	logs := s.logs()
	for i, h := range logs {
		if !h.bereft() {
			continue
		}
		others := slices.Delete(slices.Clone(logs), i, i+1)
		why := s.missingInPair(h, others)
		if why == "" {
			why = s.missingBytes(h, logs)
		}
		if why == "" {
			continue
		}
		d := LeadDecision{Action: LeadWait, Reason: ReasonNotEnoughNodes, Remedy: why + remedyMissingLog}
		if h.short() {
			d.Reason = ReasonLogLost
		}
		return d, true
	}
	return LeadDecision{}, false
}

const remedyMissingLog = ". If its log is lost for good, `tandemctl promote NODE --force` with the node that has " +
	"most gives up what only that log had"

// missingInPair says why a pair with a witness waits for the log of h; "": it does not.
func (s LeadState) missingInPair(h PeerState, others []PeerState) string {
	if s.N != 2 || s.required().Witness == 0 {
		return ""
	}
	state := "is now empty"
	if h.short() {
		state = fmt.Sprintf("now lacks its log from offset %d on", h.End)
	}
	alone := len(s.Record.Nodes) == 1 && !slices.ContainsFunc(others, s.Record.vouches)
	switch {
	case len(others) > 0 && s.Record.restored(others[0], h):
	case alone && s.Record.Nodes[0] == h.NodeID:
		return fmt.Sprintf("node %d has confirmed messages alone, and %s: start it on its folder", h.NodeID, state)
	case len(others) == 0:
	case alone:
		return fmt.Sprintf("node %d has confirmed messages alone, and node %d in its place %s: "+
			"start node %[1]d on its folder", s.Record.Nodes[0], h.NodeID, state)
	case s.WitnessSilent:
		return fmt.Sprintf("node %d %s, and only the witness knows whether it has confirmed messages alone: "+
			"start the witness, or that node on its folder", h.NodeID, state)
	case s.Record.ID == 0 && h.short(): // an empty node without a record is how a pair is restored
		return fmt.Sprintf("node %d %s, and may have confirmed messages alone: start it on its folder", h.NodeID, state)
	}
	return ""
}

// missingBytes says why a group waits for bytes that h has lost and that no log has; "": it does not.
func (s LeadState) missingBytes(h PeerState, logs []PeerState) string {
	if !h.short() {
		return ""
	}
	// Without ha.failover a master takes puts also while it has no slave, and its readers see them.
	starts := !s.Failover && !s.Promote && h.NodeID == s.NodeID
	// After a crash Held lags behind what an async master has confirmed, so no log is sure to replace its own.
	unsure := starts && !s.Sync && !s.Clean && s.End <= s.First
	had := disabledRules(0).rank(h.Epochs.Below(h.Held), h.Held)
	replaced := slices.ContainsFunc(logs, func(o PeerState) bool { return !Less(o.rank(), had) })
	if replaced && !unsure || s.hasAllConfirmed() && !starts {
		return ""
	}
	why := fmt.Sprintf("the log of node %d ends at %d and was durable up to %d, and no node that responds is sure to "+
		"have the rest: start that node with its files", h.NodeID, h.End, h.Held)
	if replaced || s.hasAllConfirmed() {
		why += ", or promote the slave that has most"
	}
	return why
}

// missingLog returns what to do where the group waits for a missing log, by the last heartbeats; "": it does not.
func (e *Elector) missingLog(s Self) string {
	if s.Writable || !s.Lineage.state(s.End).bereft() && !slices.ContainsFunc(e.peers, contact.bereft) {
		return ""
	}
	state := e.LeadState(s)
	state.Peers = e.Current(s)
	d, _ := missingCopy(e.Witnessed(s, state))
	return d.Remedy
}

// onlyCopyLost is missingLog for a pair, whose nodes then neither vote nor are candidates. In a larger group a
// candidate may reach nodes that a voter does not.
func (e *Elector) onlyCopyLost(s Self) bool { return len(e.peers) == 1 && e.missingLog(s) != "" }
