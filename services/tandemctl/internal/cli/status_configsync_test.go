package cli

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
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
	} {
		s.OnStatus(func(st *storagev1.StatusResponse) { proto.Reset(st); proto.Merge(st, tc.st) })
		if r := ctl(t, s.Addr(), "", "status"); r.code != tc.code || !strings.Contains(r.out, tc.shown) {
			t.Errorf("%q: %+v", tc.shown, r)
		}
	}
}

func TestStatusDoesNotCallASlaveThatLacksChangesInSync(t *testing.T) {
	node := func(master bool, k configsyncv1.Kind, epoch, counter int64) *adminv1.ConfigSyncStatus {
		version := &configsyncv1.TableVersion{DataVersion: &configsyncv1.DataVersion{StateVersion: epoch, Counter: counter}}
		return &adminv1.ConfigSyncStatus{
			State:  configsyncv1.SyncState_SYNC_STATE_IN_SYNC,
			Report: &configsyncv1.StatusResponse{Master: master, Kinds: []*configsyncv1.KindStatus{{Kind: k, Version: version}}},
		}
	}
	for _, tc := range []struct {
		kind           configsyncv1.Kind
		epoch, counter int64
		want           string
	}{
		{configsyncv1.Kind_KIND_TOPICS, 2, 10, "in sync"},
		{configsyncv1.Kind_KIND_TOPICS, 2, 11, "in sync"}, // The master was asked first.
		{configsyncv1.Kind_KIND_TOPICS, 2, 5, "behind"},
		{configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS, 1, 12, "behind"},
		{configsyncv1.Kind_KIND_CONSUMER_OFFSETS, 2, 5, "in sync"},
	} {
		slave := node(false, tc.kind, tc.epoch, tc.counter)
		if row := configSyncRow(slave, []*adminv1.ConfigSyncStatus{node(true, tc.kind, 2, 10), slave}); row[3] != tc.want {
			t.Errorf("%+v: %q", tc, row)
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
