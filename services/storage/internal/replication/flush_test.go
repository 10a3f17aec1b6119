package replication_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

func TestAFlushThatHangsDoesNotHoldUpTheEndOfAPull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink, disk := newLog(1000, 1000), make(chan struct{})
		sink.sync, sink.flush = true, func() {
			<-disk
			sink.flushed.Advance(sink.End())
		}
		d, master := dialSlave(t, sink, replication.SlaveOptions{}, replication.StreamArgs{})
		master.Report()
		master.SendFrame(testkit.Frame{Offset: 0, Body: make([]byte, 50)})
		disk <- struct{}{}
		if got := master.Report(); got != 50 {
			t.Errorf("after its own flush, the slave reports %d", got)
		}
		master.SendFrame(testkit.Frame{Offset: 50, Body: make([]byte, 50)})
		if got := master.Report(); got != 50 {
			t.Errorf("while its flush hangs, the slave reports %d", got)
		}
		d.cancel()
		if err := <-d.done; !errors.Is(err, context.Canceled) {
			t.Errorf("the pull ends with %v", err)
		}
		close(disk)
	})
}
