package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

// configSyncOf returns what a storage knows of its config sync node; nil: nothing. One of release 2 only says whether
// it follows the topic table.
func configSyncOf(s *client.NodeStatus) *storagev1.ConfigSyncStatus {
	table := s.GetTopicTable()
	switch {
	case s.GetConfigSync() != nil || table == nil:
		return s.GetConfigSync()
	case table.GetCurrent():
		return &storagev1.ConfigSyncStatus{Address: table.GetAddress()}
	}
	return &storagev1.ConfigSyncStatus{
		Address: table.GetAddress(), Reason: "TOPIC_TABLE_STALE", Remedy: cmp.Or(table.GetRemedy(), table.GetReason()),
	}
}

// lacksConfigSync reports whether something is wrong with the config sync node of a storage, or of one of its peers.
func lacksConfigSync(v storageNode) bool {
	return configSyncOf(v.status).GetReason() != "" || len(v.status.GetFailover().GetPeersWithoutConfigSync()) > 0
}

// configSync says what is wrong with the config sync node of a storage.
func (p page) configSync(s *client.NodeStatus) {
	if c := configSyncOf(s); c.GetReason() != "" {
		p.reason(fmt.Sprintf("its config sync node %s: %s", c.GetAddress(), c.GetReason()), c.GetRemedy())
	}
}

// groupConfigSync sums up the config sync nodes of the group that best speaks for, unless all is well with them.
func (p page) groupConfigSync(best *client.NodeStatus, all []storageNode) {
	var beside []string
	shown, stopped := 0, false
	for _, v := range all {
		s := v.status
		if v.err != nil || s.GetCluster() != best.GetCluster() || s.GetBrokerName() != best.GetBrokerName() {
			continue
		}
		shown++
		switch configSyncOf(s).GetReason() {
		case "", "CONFIG_SYNC_NOT_FOLLOWING": // that is mostly the fault of the one that should lead
		case "TOPIC_TABLE_NOT_USED", "TOPIC_TABLE_STALE":
			beside = append(beside, v.addr)
		default:
			beside, stopped = append(beside, v.addr), stopped || writable(s)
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
	c := configSyncOf(s)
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
