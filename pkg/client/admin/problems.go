package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/human"
)

// examineBroker adds the problems of a broker group: first the group's own problems, then each node's.
func (s *Status) examineBroker(b *BrokerStatus, storages []diagnosis.Storage) {
	if !slices.ContainsFunc(storages, responded) && !slices.ContainsFunc(b.ConfigSyncs, responded) {
		s.examineDown(b, storages)
		return
	}
	// A caller may have named only slaves, which follow a master that it has not asked.
	mayBeServed := len(b.ConfigSyncs) == 0 && (diagnosis.Healthy(storages) || b.masterMayBeHidden(false))
	if b.Master == "" && len(storages) > 0 && !mayBeServed {
		s.finding(groupEffect, diagnosis.ReasonNoMaster,
			b.Name, "", "no master accepts writes: the group takes no messages", b.masterRemedy())
	}
	if b.Master != "" && b.Leader == "" && len(b.ConfigSyncs) > 0 {
		s.noConfigMaster(b)
	}
	// The leader learns of a change of the master a moment later, and consumers pause once more when it hands over.
	if l := b.leader(); b.Master != "" && l != nil && l.Status.GetStorageAddress() != "" && l.Status.GetEpoch() < b.Epoch {
		s.finding(groupEffect, "CONFIG_MASTER_OUTDATED", b.Name, l.Addr,
			fmt.Sprintf("the config sync node still leads in epoch %d, and the storages are in %d", l.Status.GetEpoch(), b.Epoch),
			"wait a moment; if this stays, check that the config sync node is connected to its own storage")
	}
	for _, g := range diagnosis.Groups(storages) {
		for _, f := range g.Findings {
			s.finding(groupEffect, f.Code, b.Name, "", "failover is not ready: "+f.Reason, f.Remedy)
		}
	}
	s.examineMasters(b, storages)
	before := len(s.Problems)
	for _, v := range storages {
		s.examineStorage(b, v)
	}
	s.examineArchive(b)
	s.examineFlushBacklog(b)
	for _, n := range b.ConfigSyncs {
		s.examineConfigSync(b, n)
	}
	explained := slices.ContainsFunc(s.Problems[before:], func(p Problem) bool { return !p.Notice })
	if !explained && !diagnosis.Healthy(storages) && s.Healthy() {
		s.finding(groupEffect, "BROKER_GROUP_NOT_READY",
			b.Name, "", "the group is not ready: "+cmp.Or(diagnosis.Groups(storages)[0].ConfigSync, b.Failover),
			"`tandemctl status --addr "+cmp.Or(b.Master, storages[0].Addr)+"` shows each node's view")
	}
}

func (s *Status) noConfigMaster(b *BrokerStatus) {
	s.finding(groupEffect, "NO_CONFIG_MASTER",
		b.Name, "", "no config sync node leads: consumers of this group wait or go on at a slave",
		"start the config sync node beside the master "+b.Master+", or fix what it reports")
}

// examineNodeBesideMaster adds that the master's config sync node does not lead yet. The storage reports that only
// after a while, and `status --wait` must not end before topics can be created.
func (s *Status) examineNodeBesideMaster(b *BrokerStatus, nodes []diagnosis.ConfigSync) {
	master := b.master()
	follows := func(n diagnosis.ConfigSync) bool {
		return n.Err == nil && n.Status.GetNodeId() == master.GetNodeId() && !n.Status.GetOpen()
	}
	if master != nil && slices.ContainsFunc(nodes, follows) {
		s.noConfigMaster(b)
	}
}

func responded[S any](n diagnosis.Node[S]) bool { return n.Err == nil }

// examineDown adds that no node of a group answers.
func (s *Status) examineDown(b *BrokerStatus, storages []diagnosis.Storage) {
	var addr string
	var err error
	if len(storages) > 0 {
		addr, err = storages[0].Addr, storages[0].Err
	} else if len(b.ConfigSyncs) > 0 {
		addr, err = b.ConfigSyncs[0].Addr, b.ConfigSyncs[0].Err
	}
	why, remedy := Unreached(err)
	s.finding(nodeDown, "BROKER_GROUP_UNREACHABLE",
		b.Name, "", fmt.Sprintf("no node of the broker group answers; %s: %s", addr, why),
		cmp.Or(remedy, "start its nodes. If they run, and this machine does not reach the addresses that they advertise, "+
			"list the addresses at which it does"))
}

func (s *Status) unreached(code, broker, addr, service string, err error) {
	why, remedy := Unreached(err)
	s.finding(nodeDown, code, broker, addr, "the "+service+" is not reached: "+why,
		cmp.Or(remedy, "start it; its log says why it has ended"))
}

func (s *Status) examineStorage(b *BrokerStatus, v diagnosis.Storage) {
	if v.Err != nil {
		s.unreached("STORAGE_UNREACHABLE", b.Name, v.Addr, "storage", v.Err)
		return
	}
	r := diagnosis.Examine(v, s.At)
	for i := range r.Upstream {
		r.Upstream[i].Reason = "its link to " + v.Status.GetUpstream().GetAddress() + ": " + r.Upstream[i].Reason
	}
	hindering := diagnosis.Hindrances(v.Status)
	add := func(found []diagnosis.Finding, aboutSlaves bool) {
		for _, f := range found {
			p := Problem{Code: f.Code, Broker: b.Name, Address: v.Addr, Reason: f.Reason, Remedy: f.Remedy}
			p.Notice = !slices.Contains(hindering, f.Code)
			if f.Code == diagnosis.ReasonLogDamaged {
				p.Remedy = b.damageRemedy(v, f.Remedy)
			}
			switch {
			case f.OfPeer && p.Notice, aboutSlaves && !p.Notice,
				f.Code == codeStandbyMissing && b.missesOnlyDownNodes(v.Status.GetSite()):
				p.kind = peerEffect
			case !p.Notice:
				p.kind = kindOf(f.Code)
			case f.Code == diagnosis.ReasonArchiveLacks:
				p.kind = archiveFault
			}
			s.Problems = append(s.Problems, p)
		}
	}
	add(slices.Concat(r.Role, r.Upstream), false)
	add(r.Slaves, true)
	add(slices.Concat(r.Retention, r.Other), false)
	for _, f := range diagnosis.UnreadAtRisk(v.Status) {
		s.fault(f.Code, b.Name, v.Addr, f.Reason, f.Remedy)
	}
}

// damageRemedy completes the repair command with a node that knows of no damage, the master if possible.
func (b *BrokerStatus) damageRemedy(damaged diagnosis.Storage, remedy string) string {
	source := ""
	for _, peer := range b.Storages {
		sound := peer.Err == nil && peer.Addr != damaged.Addr && peer.Status.GetDamage().GetRecords() == 0
		if sound && (source == "" || peer.Addr == b.Master) {
			source = peer.Addr
		}
	}
	switch {
	case source != "":
		return strings.Replace(remedy, "PEER", source, 1)
	case damaged.Status.GetDamage().GetRecords() == 0:
		return remedy + ". Without a peer, stop the node, remove consumequeue and tandem/queues from its folder, and start it"
	default:
		return remedy + ". If no node has a sound copy, restore a backup, or move consumers on with `tandemctl offset reset`"
	}
}

// examineArchive adds what the storages find wrong with the archive. The master comes first, as it knows the most.
func (s *Status) examineArchive(b *BrokerStatus) {
	first := len(s.Problems)
	for _, v := range b.Storages {
		if v.Status.GetArchive() == nil && v.Status.GetPastFailure() == nil {
			continue
		}
		hindering := diagnosis.Hindrances(v.Status)
		var found []Problem
		for _, f := range diagnosis.Examine(v.Storage, s.At).Archive {
			p := Problem{Code: f.Code, Broker: b.Name, Address: v.Addr, Reason: f.Reason, Remedy: f.Remedy}
			p.kind, p.Notice = archiveFault, !slices.Contains(hindering, f.Code)
			if f.Code == diagnosis.ReasonArchiveNoTables {
				p.kind = peerEffect
			}
			found = append(found, p)
		}
		at := len(s.Problems)
		if v.Addr == b.Master {
			at = first
		}
		s.Problems = slices.Insert(s.Problems, at, found...)
	}
}

func (s *Status) examineConfigSync(b *BrokerStatus, n diagnosis.ConfigSync) {
	if n.Err != nil {
		s.unreached("CONFIG_SYNC_UNREACHABLE", b.Name, n.Addr, "config sync node", n.Err)
		return
	}
	st := n.Status
	if b.Master == "" && len(b.Storages) > 0 { // without a master none leads, and all of them say so
		return
	}
	if r := st.GetReason(); r != "" && r != "SLAVE" {
		s.finding(kindOf(r), r, b.Name, n.Addr, "config sync: "+r, st.GetRemedy())
		return
	}
	for _, k := range st.GetKinds() {
		failed := k.GetState() == configsyncv1.SyncState_SYNC_STATE_FAILED && b.Leader != "" ||
			k.GetState() == configsyncv1.SyncState_SYNC_STATE_BROKEN ||
			k.GetState() == configsyncv1.SyncState_SYNC_STATE_LEADING && k.GetLastError() != ""
		if failed {
			s.finding(nodeEffect, "TABLE_NOT_IN_SYNC", b.Name, n.Addr, "the table of "+human.Table(k.GetKind())+": "+
				strings.TrimSuffix(k.GetLastError(), "; "+k.GetRemedy()),
				cmp.Or(k.GetRemedy(), "`tandemctl config status --addr "+n.Addr+"` shows its tables"))
			break // the others mostly have the same cause
		}
	}
	if mixed := st.GetMixedGroups(); len(mixed) > 0 {
		s.Problems = append(s.Problems, Problem{
			Code: FindingMixed, Broker: b.Name, Address: n.Addr, Notice: true,
			Reason: "sharing members and consumers that commit offsets get the same messages in: " + strings.Join(mixed, ", "),
			Remedy: "give the gRPC or POP consumers, which share queues, a consumer group of their own",
		})
	}
}

func (s *Status) examineLedger() {
	s.Problems = append(s.Problems, LedgerSettingsProblems(s.Ledger)...)
	for _, m := range s.Ledger {
		if m.Err != nil {
			s.unreached(codeLedgerUnreachable, "", m.Addr, "ledger member", m.Err)
			continue
		}
		if r := m.Status.GetReason(); r != "" {
			s.finding(ledgerEffect, "LEDGER_MEMBER_FAILS", "", m.Addr, r, m.Status.GetRemedy())
		}
		for _, fault := range diagnosis.LinkFaults(m.Status, s.At) {
			s.finding(ledgerEffect, "LEDGER_LINK_FAILS", "", m.Addr, fault,
				"start that member, or let this one reach it; `tandemctl ledger status` says more")
		}
	}
}
