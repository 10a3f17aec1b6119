package admin_test

import (
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
)

func TestTheStatusOfTwoSites(t *testing.T) {
	master := func(id int64, site *storagev1.SiteStatus) diagnosis.Storage {
		return diagnosis.Storage{Addr: string(rune('a'+id)) + ":1", Status: &client.NodeStatus{
			Version:    "test",
			BrokerName: "b", NodeId: id, Role: storagev1.Role_ROLE_ASYNC_MASTER, Open: true, Site: site,
		}}
	}
	finds := func(reason string) diagnosis.Storage {
		return master(0, &storagev1.SiteStatus{OtherSite: []*storagev1.RemoteNode{{Address: "dr:1", Reason: reason}}})
	}
	silent := diagnosis.Storage{Addr: "mq:1", Err: client.ErrUnreachable}
	cutOff := diagnosis.Storage{Addr: "dr:1", Status: &client.NodeStatus{
		Version:    "test",
		BrokerName: "b", Role: storagev1.Role_ROLE_SLAVE, Site: &storagev1.SiteStatus{Standby: true, Passive: true},
	}}
	for says, c := range map[string]struct {
		storages []diagnosis.Storage
		healthy  bool
	}{
		"the standby dr:1 does not respond":    {[]diagnosis.Storage{finds("STANDBY_MISSING")}, false},
		"the standby dr:1 is late":             {[]diagnosis.Storage{finds("STANDBY_LATE")}, false},
		"UNRELATED_LOG":                        {[]diagnosis.Storage{finds("UNRELATED_LOG")}, false},
		"lacks the key":                        {[]diagnosis.Storage{finds("STANDBY_KEY_MISSING")}, true},
		"a:1 and b:1 each take sends":          {[]diagnosis.Storage{master(0, nil), master(1, nil)}, false},
		"`tandemctl status` at the other site": {[]diagnosis.Storage{cutOff, silent}, false},
		"Leave them stopped": {
			[]diagnosis.Storage{master(3, &storagev1.SiteStatus{Replaced: []string{silent.Addr}}), silent}, false,
		},
	} {
		s, text := admin.StatusOf(c.storages), ""
		for _, p := range s.Problems {
			for _, f := range append(s.FindingsOf(p), p) {
				text += f.Reason + " " + f.Remedy + "\n"
			}
		}
		if s.Healthy() != c.healthy || !strings.Contains(text, says) || strings.Contains(text, "promote") {
			t.Errorf("healthy: %t, and the findings should say %q:\n%s", s.Healthy(), says, text)
		}
	}
}

func TestAFormerSlaveInTheStatusOfANodeIsNoProblem(t *testing.T) {
	former := &storagev1.SiteStatus{OtherSite: []*storagev1.RemoteNode{{Address: "dr:1", Reason: "STANDBY_NOT_LISTED"}}}
	s := admin.StatusOf([]diagnosis.Storage{{Addr: "mq:1", Status: &client.NodeStatus{
		Version: "test", BrokerName: "b", Role: storagev1.Role_ROLE_ASYNC_MASTER, Open: true, Site: former,
	}}})
	if len(s.Problems) != 0 {
		t.Errorf("the problems are %+v", s.Problems)
	}
}

func TestANodeThatIsDownAfterAPlannedSwitchIsOneProblem(t *testing.T) {
	s := admin.StatusOf([]diagnosis.Storage{
		{Addr: "mq:1", Err: client.ErrUnreachable},
		{Addr: "dr:1", Status: &client.NodeStatus{
			Version:    "test",
			BrokerName: "b", Role: storagev1.Role_ROLE_ASYNC_MASTER, Open: true, Site: &storagev1.SiteStatus{
				Standby: true, Switched: true, Replaced: []string{"mq:1"},
				OtherSite: []*storagev1.RemoteNode{{Address: "mq:1", Reason: "STANDBY_MISSING"}},
			},
		}},
	})
	if len(s.Problems) != 1 || !strings.HasPrefix(s.Problems[0].Remedy, "Start ") {
		t.Errorf("the problems are %+v", s.Problems)
	}
}
