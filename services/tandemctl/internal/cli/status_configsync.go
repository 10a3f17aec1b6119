package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/services/tandemctl/internal/diagnosis"
)

// configSync says what is wrong with the config sync node of a storage.
func (p page) configSync(s *client.NodeStatus) {
	if c := diagnosis.ConfigSyncOf(s); c.GetReason() != "" {
		p.reason(fmt.Sprintf("its config sync node %s: %s", c.GetAddress(), c.GetReason()), c.GetRemedy())
	}
}

// groupConfigSync sums up the config sync nodes of the group that best speaks for, unless all is well with them.
func (p page) groupConfigSync(best *client.NodeStatus, all []diagnosis.Storage) {
	var beside []string
	shown, stopped := 0, false
	for _, v := range all {
		s := v.Status
		if v.Err != nil || s.GetCluster() != best.GetCluster() || s.GetBrokerName() != best.GetBrokerName() {
			continue
		}
		shown++
		switch diagnosis.ConfigSyncOf(s).GetReason() {
		case "", "CONFIG_SYNC_NOT_FOLLOWING": // that is mostly the fault of the one that should lead
		case "TOPIC_TABLE_NOT_USED", "TOPIC_TABLE_STALE":
			beside = append(beside, v.Addr)
		default:
			beside, stopped = append(beside, v.Addr), stopped || diagnosis.Writable(s)
		}
	}
	if shown < int(best.GetGroupSize()) || len(beside) == 0 {
		beside = append(beside, best.GetFailover().GetPeersWithoutConfigSync()...)
	}
	if len(beside) == 0 {
		return
	}
	slices.Sort(beside)
	text := "config sync: not in order beside " + strings.Join(slices.Compact(beside), ", ")
	if stopped {
		text += "; no config sync node leads, so consumer groups get no messages"
	}
	say(p.w, text)
}

// promoteWarning is about a slave whose config sync node could not lead; "" where it could, or there is none.
func promoteWarning(s *client.NodeStatus) string {
	c := diagnosis.ConfigSyncOf(s)
	switch c.GetReason() {
	case "CONFIG_SYNC_DOWN", "CONFIG_SYNC_UNFIT", "TOPIC_TABLE_STALE":
	default:
		return ""
	}
	text := fmt.Sprintf("Its config sync node %s does not work (%s). While this node is master without it,\n"+
		"consumer groups get no messages", c.GetAddress(), c.GetReason())
	if s.GetFailover() != nil && s.GetConfigSync() != nil {
		text += ", and after ha.configSyncTimeout it hands over again"
	}
	return text + ".\n"
}
