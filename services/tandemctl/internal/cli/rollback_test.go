package cli

import (
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
)

func TestRollbackLacksItsBeginning(t *testing.T) {
	st := &client.NodeStatus{FileSize: 100, Epochs: []*storagev1.Epoch{{StartOffset: 130}, {StartOffset: 400}}}
	for from, want := range map[int64]bool{0: false, 120: false, 130: false, 300: true, 400: false, 500: true} {
		if got := lacksBeginning(st, &client.Rollback{FromOffset: from}); got != want {
			t.Errorf("a range from %d lacks its beginning: %v, want %v", from, got, want)
		}
	}
}

func TestRollbackReplayFindsAnEarlierReplayBeforeTheKeptRange(t *testing.T) {
	master, s := clienttest.Start(t, clienttest.Options{}), clienttest.Start(t, clienttest.Options{Slave: true})
	s.SetMaster(false, master.Addr())
	s.OnStatus(func(st *storagev1.StatusResponse) {
		st.FileSize, st.Epochs = 990, []*storagev1.Epoch{{Epoch: 1}, {Epoch: 3, StartOffset: 100}}
	})
	keptBy(s, "990-1006-3", "one", "two")
	master.SetLog(0, make([]byte, 100))
	for _, want := range []string{"2 put again", "0 put again"} {
		if r := ctl(t, "", "", "rollback", "replay", s.Addr(), "990-1006-3", "--yes"); !strings.Contains(r.out, want) {
			t.Errorf("got %+v, want %q", r, want)
		}
	}
}
