package diagnosis

import (
	"cmp"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

// ConfigSyncOf returns what a storage knows of its config sync node; nil: nothing. One of release 2 only says whether
// it follows the topic table.
func ConfigSyncOf(s *client.NodeStatus) *storagev1.ConfigSyncStatus {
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

// LacksConfigSync reports whether something is wrong with the config sync node of a storage, or of one of its peers.
func LacksConfigSync(v Storage) bool {
	return ConfigSyncOf(v.Status).GetReason() != "" || len(v.Status.GetFailover().GetPeersWithoutConfigSync()) > 0
}
