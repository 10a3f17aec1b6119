package app

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// A slave whose master waits for more slaves than there are holds messages that no client may read yet. Its folder can go to a RocketMQ
// broker all the same, which has no such mark: they are in their queues.
func TestAStoppedSlaveHasAllInItsQueues(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	g := group(t, syncMaster, 2, func(c *Config) {
		c.HA.Required, c.SlaveTimeout, c.HAHousekeepingInterval = 2, 100*time.Millisecond, time.Minute
	})
	g[0].start()
	g[1].start()
	g[2].spawn()
	master := g[0].awaitWritable()
	master.awaitSlaves(2)
	for range 5 {
		master.put([]byte("confirmed"))
	}
	hung := g[2].cmd.Process
	if err := hung.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = hung.Signal(syscall.SIGCONT) })
	if _, err := syscall.Wait4(hung.Pid, nil, syscall.WUNTRACED, nil); err != nil { // until all its threads stand still
		t.Fatal(err)
	}
	for range 8 {
		if r := master.put([]byte("on one slave")); r.GetStatus() == storagev1.PutStatus_PUT_STATUS_PUT_OK {
			t.Fatalf("a put without its second slave: %v", r)
		}
	}
	n := g[1]
	complete := func(st *storagev1.StatusResponse) bool {
		return st.GetWatermarks().GetWrittenOffset() == master.end64()
	}
	if st := n.await("the master's log", complete); st.GetWatermarks().GetReadableOffset() == master.end64() {
		t.Fatalf("all is readable: %v", st)
	}
	n.halt()
	if out, err := n.check(); err != nil || !strings.Contains(out, "13 units compared, 0 records not dispatched") {
		t.Errorf("%s, %v", out, err)
	}
	if _, err := os.Stat(filepath.Join(n.cfg.StorePathRootDir, "abort")); !os.IsNotExist(err) {
		t.Errorf("the abort file is left: %v", err)
	}
	n.start().await("the master's log", complete)
	n.clean()
}
