package diagnosis

import (
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

// ReasonNoMaster is the group's reason while no master serves and nothing keeps it from electing one.
const ReasonNoMaster = "NO_MASTER"

// Writable reports whether the node is a master that accepts writes.
func Writable(s *client.NodeStatus) bool {
	return s.GetOpen() && s.GetRole() != storagev1.Role_ROLE_SLAVE
}

// MissesMaster reports whether a slave has no link to a master, or a longer silence than that between heartbeats.
func MissesMaster(s *client.NodeStatus) bool {
	f, link := s.GetFailover(), s.GetUpstream().GetState()
	linked := link == storagev1.LinkState_LINK_STATE_IN_SYNC || link == storagev1.LinkState_LINK_STATE_CATCHING_UP
	silent := f.GetSilence().AsDuration() > f.GetTimeout().AsDuration()/4
	return s.GetRole() == storagev1.Role_ROLE_SLAVE && (silent || !linked)
}

// GroupReason is why, in one node's view, the group would not survive the loss of its master; "" also without failover.
func GroupReason(s *client.NodeStatus) string {
	if s.GetFailover().GetGroupReady() && MissesMaster(s) { // the node itself says so only after some heartbeats
		return ReasonNoMaster
	}
	return s.GetFailover().GetGroupReason()
}
