package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/human"
)

const modeOff, modeAudit, modeEnforce = "off", "audit", "enforce"

const reasonRightsNoMaster = "RIGHTS_NO_MASTER"

func (s *RightsStatus) fault(code string, p *config.ProcessRights, reason, remedy string) {
	s.Problems = append(s.Problems,
		Problem{Code: code, Broker: p.GetGroup(), Address: p.GetAddress(), Reason: reason, Remedy: remedy})
}

// Healthy reports whether there are no problems but notices.
func (s *RightsStatus) Healthy() bool { return (&Status{Problems: s.Problems}).Healthy() }

// examine sorts the processes, and adds their problems. Both `status` and `rights status` judge by it.
func (s *RightsStatus) examine() {
	slices.SortFunc(s.Processes, func(a, b *config.ProcessRights) int {
		return cmp.Or(cmp.Compare(cmp.Or(a.GetGroup(), "~"), cmp.Or(b.GetGroup(), "~")),
			cmp.Compare(a.GetService(), b.GetService()), cmp.Compare(a.GetAddress(), b.GetAddress()))
	})
	var homes, ids []string
	on, led := false, false
	for _, p := range s.Processes {
		st := p.GetStatus()
		on, led = on || config.HasACLs(st), led || p.GetLeads()
		if p.GetHome() {
			homes = appendNew(homes, p.GetGroup())
		}
		if id := st.GetDocumentId(); id != "" {
			ids = appendNew(ids, id)
		}
	}
	for _, p := range s.Processes {
		switch st := p.GetStatus(); {
		case st == nil:
		case on && !config.HasACLs(st):
			s.fault("RIGHTS_OFF", p, "ACLs are off here, and on elsewhere", "set rights.mode and rights.keyFile")
		case st.GetProblem() != "":
			s.fault("RIGHTS_OUT_OF_DATE", p, st.GetProblem(), "")
		case !on:
		case !st.GetLoaded():
			s.fault("RIGHTS_NOT_LOADED",
				p, "it has not loaded the accounts", "start all config sync nodes of the home, with rights on")
		case st.GetUnreadableAccounts() > 0:
			s.fault("RIGHTS_UNREADABLE",
				p, "no key opens the secrets of "+human.Plural(int(st.GetUnreadableAccounts()), "account"),
				"put the cluster key that has sealed them back into rights.keyFile, as its last line")
		}
	}
	s.examineModes()
	s.noteDifferentKeys()
	if !on {
		s.noteOpenProcesses()
	}
	switch {
	case len(homes) > 1:
		s.fault(ErrSeveralHomes.Reason,
			nil, "several broker groups keep accounts: "+strings.Join(homes, ", "), ErrSeveralHomes.Remedy)
	case len(homes) == 1 && !led:
		s.fault(reasonRightsNoMaster,
			&config.ProcessRights{Group: homes[0]}, fmt.Sprintf("no node of %s takes changes of accounts", homes[0]), "see `tandemctl status`")
	}
	if len(ids) > 1 {
		s.fault("RIGHTS_OTHER_ID", nil, "the processes have accounts of different origins: "+strings.Join(ids, ", "),
			"stop those that have the wrong ones, and remove their files tandem/rights and config/tandem/rights")
	}
}

// noteDifferentKeys adds a note while the processes list different cluster keys, as they do within a step of a rotation.
func (s *RightsStatus) noteDifferentKeys() {
	var lists, holders []string
	for _, p := range s.Processes {
		if keys := strings.Join(p.GetStatus().GetKeyIds(), ","); keys != "" && !slices.Contains(lists, keys) {
			lists, holders = append(lists, keys), append(holders, p.GetAddress()+" has "+keys)
		}
	}
	if len(lists) > 1 {
		s.Problems = append(s.Problems, Problem{
			Code: "RIGHTS_KEYS_DIFFER", Notice: true, Reason: "the cluster keys differ: " + joinAnd(holders),
			Remedy: "give all machines the same rights.keyFile before the next step of a rotation",
		})
	}
}

// noteOpenProcesses adds one note about all processes that check no caller.
func (s *RightsStatus) noteOpenProcesses() {
	var open []string
	for _, p := range s.Processes {
		if p.GetStatus().GetMode() == modeOff {
			open = append(open, p.GetAddress())
		}
	}
	if len(open) == 0 {
		return
	}
	where := open[0]
	if len(open) > 1 {
		where += " and " + human.Plural(len(open)-1, "other service")
	}
	s.Problems = append(s.Problems, Problem{
		Code: "RIGHTS_OPEN", Notice: true, Remedy: "close the cluster with a cluster key, as UPGRADE.md describes",
		Reason: "rights.mode is off in " + where + ", so everyone who reaches them can read and delete everything",
	})
}

// isEnforced reports whether any process enforces rights.
func (s *RightsStatus) isEnforced() bool {
	return slices.ContainsFunc(s.Processes, func(p *config.ProcessRights) bool {
		return p.GetStatus().GetMode() == modeEnforce
	})
}

// examineModes reports the processes that only audit while others enforce. That is expected during a rolling restart,
// in which separate proxies come first. So it is a problem only for a proxy whose nodes all enforce.
func (s *RightsStatus) examineModes() {
	var nodeModes []string
	for _, p := range s.Processes {
		if mode := p.GetStatus().GetMode(); mode != "" && (p.GetService() == "storage" || p.GetService() == "configsync") {
			nodeModes = appendNew(nodeModes, mode)
		}
	}
	for _, p := range s.Processes {
		if p.GetStatus().GetMode() == modeAudit && s.isEnforced() {
			s.Problems = append(s.Problems, Problem{
				Code: "RIGHTS_NOT_ENFORCED", Broker: p.GetGroup(), Address: p.GetAddress(),
				Reason: "it serves callers without rights, because it only audits the ACLs that others enforce",
				Remedy: "set rights.mode: enforce, and restart it",
				Notice: p.GetService() != "proxy" || !slices.Equal(nodeModes, []string{modeEnforce}),
			})
		}
	}
}

// examineRights adds the problems that RightsStatus reports. While no process enforces rights they are notices: they
// refuse no caller, and are expected while rights are turned on node by node.
func (s *Status) examineRights() {
	rights := s.rightsOfProcesses()
	rights.examine()
	for _, p := range rights.Problems {
		p.Notice = p.Notice || !rights.isEnforced()
		p.Remedy = cmp.Or(p.Remedy, "`tandemctl rights status` shows all processes")
		if p.Code == reasonRightsNoMaster {
			p.kind = groupEffect
		}
		s.Problems = append(s.Problems, p)
	}
}

// LedgerRightsProblems returns the problems with rights that the members of a ledger report, as Status judges them.
func LedgerRightsProblems(members []diagnosis.Member) []Problem {
	rights := (&Status{Ledger: members}).rightsOfProcesses()
	rights.examine()
	for i := range rights.Problems {
		p := &rights.Problems[i]
		p.Notice = p.Notice || !rights.isEnforced()
	}
	return rights.Problems
}

// rightsOfProcesses collects from the statuses what RightsStatus asks each process for.
func (s *Status) rightsOfProcesses() *RightsStatus {
	rights := &RightsStatus{}
	var lists []*processList
	for _, b := range s.Brokers {
		for _, n := range b.ConfigSyncs {
			lists = append(lists, &processList{
				broker: &Broker{Nodes: Nodes{Name: b.Name}}, address: n.Addr, resp: n.Status.GetProcesses(),
			})
		}
	}
	rights.addLists(lists)
	addUnlisted := func(service, group, address string, status *authzv1.GuardStatus) {
		if status.GetMode() != "" && !rights.has(address) {
			rights.add(&config.ProcessRights{Service: service, Group: group, Address: address, Status: status})
		}
	}
	for _, b := range s.Brokers {
		for _, n := range b.Storages {
			addUnlisted("storage", b.Name, n.Addr, n.Status.GetRights())
		}
		for _, n := range b.ConfigSyncs {
			if n.Status.GetProcesses() == nil {
				addUnlisted("configsync", b.Name, n.Addr, n.Status.GetRights())
			}
		}
	}
	for _, m := range s.Ledger {
		addUnlisted("ledger", "", m.Addr, m.Status.GetRights())
	}
	for _, p := range s.Proxies {
		if p.Up { // Its report has only the mode.
			addUnlisted("proxy", "", p.Address, &authzv1.GuardStatus{Mode: p.Report.GetRightsMode(), Loaded: true})
		}
	}
	return rights
}
