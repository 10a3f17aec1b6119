package mastership_test

import (
	"errors"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

// A step-down waits for the appends that are under way. Meanwhile the node is a slave, and so not writable.
func TestASlaveIsNeverShownAsWritable(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := opened(t, 3).nodes[0].m
		if err := m.BeginAppend(); err != nil {
			t.Fatal(err)
		}
		go func() {
			if _, err := m.OnPromise(t.Context(), strange(5)); err != nil {
				t.Error(err)
			}
		}()
		for m.State().Role.IsMaster() { // a goroutine that waits for a mutex does not let the bubble settle
			runtime.Gosched()
		}
		if s, err := m.State(), m.CheckWritable(); s.Writable || s.MasterAddress != "" || !errors.Is(err, mastership.ErrNotMaster) {
			t.Errorf("%+v, %v", s, err)
		}
		m.EndAppend()
		synctest.Wait()
	})
}
