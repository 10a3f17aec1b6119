package cli

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
)

func withConfigSync(reason string) func(*client.NodeStatus) {
	return func(s *client.NodeStatus) {
		s.ConfigSync = &storagev1.ConfigSyncStatus{Address: "sync:1", Reason: reason, Remedy: "start it"}
	}
}

func TestStatusNamesAConfigSyncNodeThatFails(t *testing.T) {
	s := clienttest.Start(t, clienttest.Options{})
	down := withConfigSync("CONFIG_SYNC_DOWN")
	ofRelease2 := func(s *client.NodeStatus) { s.TopicTable = &storagev1.TopicTableStatus{Address: "sync:1"} }
	ofAPeer := func(s *client.NodeStatus) { s.Failover.PeersWithoutConfigSync = []string{"peer:1"} }
	for _, tc := range []struct {
		st    *client.NodeStatus
		code  int
		shown string
	}{
		{electing("", asMaster), exitOK, "of its master\n"},
		{electing("", asMaster, withConfigSync("")), exitOK, "of its master\n"},
		{electing("", asMaster, down), exitFailed, "no config sync node leads"},
		{electing("", asMaster, withoutFailover, down), exitFailed, "sync:1: CONFIG_SYNC_DOWN\n    -> start it"},
		{electing("", down), exitFailed, "config sync: not in order beside " + s.Addr() + "\n"},
		{electing("", asMaster, ofAPeer), exitFailed, "config sync: not in order beside peer:1\n"},
		{electing("", asMaster, withConfigSync("TOPIC_TABLE_NOT_USED")), exitFailed, "sync:1: TOPIC_TABLE_NOT_USED"},
		{electing("", asMaster, ofRelease2), exitFailed, "sync:1: TOPIC_TABLE_STALE"},
	} {
		s.OnStatus(func(st *storagev1.StatusResponse) { proto.Reset(st); proto.Merge(st, tc.st) })
		if r := ctl(t, s.Addr(), "", "status"); r.code != tc.code || !strings.Contains(r.out, tc.shown) {
			t.Errorf("%q: %+v", tc.shown, r)
		}
	}
}

func TestPromoteWarnsOfAMissingConfigSyncNode(t *testing.T) {
	s := clienttest.Start(t, clienttest.Options{Slave: true})
	s.OnStatus(withConfigSync("CONFIG_SYNC_DOWN"))
	const warning = "Its config sync node sync:1 does not work"
	if r := ctl(t, "", "n\n", "promote", s.Addr()); r.code != exitFailed || !strings.Contains(r.err, warning) {
		t.Errorf("%+v", r)
	}
	if r := ctl(t, "", "", "promote", s.Addr(), "--yes"); r.code != exitOK || !strings.Contains(r.err, warning) {
		t.Errorf("%+v", r)
	}
}
