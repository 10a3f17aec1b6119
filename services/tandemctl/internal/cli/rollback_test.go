package cli

import (
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

func TestRollbackLacksItsBeginning(t *testing.T) {
	st := &client.NodeStatus{FileSize: 100, Epochs: []*storagev1.Epoch{{StartOffset: 130}, {StartOffset: 400}}}
	for from, want := range map[int64]bool{0: false, 120: false, 130: false, 300: true, 400: false, 500: true} {
		if got := lacksBeginning(st, &client.Rollback{FromOffset: from}); got != want {
			t.Errorf("a range from %d lacks its beginning: %v, want %v", from, got, want)
		}
	}
}
