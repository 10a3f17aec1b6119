package cli

import (
	"strings"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/human"
)

// witnessOnly shows a process that has no log.
func (p page) witnessOnly(v diagnosis.Storage) {
	s := v.Status
	sayf(p.w, "%s  %s  (cluster %s, %s)\n", v.Addr, client.RoleName(s.GetRole()), s.GetCluster(),
		p.build(s.GetVersion(), s.GetStartedAt()))
	p.findings(diagnosis.Examine(v, p.now).Role)
	p.certificates("", s.GetExpiringCertificates())
	if len(s.GetWitnessedPairs()) == 0 {
		say(p.w, "  no pair has a record here yet")
	}
	p.witnessedPairs(s)
}

// witnessedPairs lists the pairs for which a process is the witness.
func (p page) witnessedPairs(s *client.NodeStatus) {
	var rows [][]string
	for _, pair := range s.GetWitnessedPairs() {
		last := "none since the start"
		if at := pair.GetLastCall(); at != nil {
			last = human.Ago(p.now, at.AsTime())
		}
		rows = append(rows, []string{pair.GetBrokerName(), itoa(pair.GetEpoch()), nodeIDs(pair.GetNodes()), last})
	}
	if len(rows) > 0 {
		p.rows([]string{"WITNESS OF", "EPOCH", "COMPLETE NODES", "LAST CALL"}, rows...)
	}
}

// witness shows what a node of a pair knows of its witness.
func (p page) witness(w *storagev1.WitnessStatus) {
	if w == nil {
		return
	}
	state := w.GetReason()
	if state == "" {
		state = "responds, complete nodes " + nodeIDs(w.GetNodes())
	}
	if w.GetAlone() {
		state += "; this master confirms alone"
	}
	sayf(p.w, "  witness %s: %s\n", w.GetAddress(), state)
	p.certificates("its witness: ", w.GetExpiringCertificates())
}

func nodeIDs(ids []int64) string {
	if len(ids) == 0 {
		return "none"
	}
	all := make([]string, len(ids))
	for i, id := range ids {
		all[i] = itoa(id)
	}
	return strings.Join(all, ",")
}
