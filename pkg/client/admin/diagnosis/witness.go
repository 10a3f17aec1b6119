package diagnosis

import (
	"slices"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

// ReasonOneCopy is the reason of a pair in which only one node has all confirmed messages.
const ReasonOneCopy = "ONE_COPY"

// WitnessOnly reports whether a process is a witness and nothing else. It has no log, and is of no broker group.
func WitnessOnly(s *client.NodeStatus) bool { return s.GetRole() == storagev1.Role_ROLE_WITNESS }

// LeftOut reports whether a slave's pair has gone on without it, so that it may lack confirmed messages.
func LeftOut(s *client.NodeStatus) bool {
	f := s.GetFailover()
	nodes := f.GetWitness().GetNodes()
	return s.GetRole() == storagev1.Role_ROLE_SLAVE &&
		(f.GetObstacle() == ReasonOneCopy || len(nodes) > 0 && !slices.Contains(nodes, s.GetNodeId()))
}

// witness adds why the witness is of no use to a node, unless the group or the node's obstacle says so, and that it
// shares the node's machine.
func (f *findings) witness(s *client.NodeStatus) {
	failover := s.GetFailover()
	w := failover.GetWitness()
	if r := w.GetReason(); r != "" && r != failover.GetGroupReason() && r != failover.GetObstacle() {
		f.add(r, "its witness "+w.GetAddress()+": "+r, w.GetRemedy())
	}
	if w.GetSameMachine() {
		f.add("WITNESS_ON_SAME_MACHINE",
			"its witness "+w.GetAddress()+" runs on the same machine, so both can fail together",
			"outside of tests, run the witness on a third machine")
	}
}
