package app

import (
	"fmt"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

func TestFailoverNeedsAGroupThatCanElect(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"":                   func(*Config) {},
		"3 nodes or more":    func(c *Config) { c.HA.Peers = c.HA.Peers[:2] },
		"the last sends":     func(c *Config) { c.BrokerRole = asyncMaster },
		"or use 5 nodes":     func(c *Config) { c.HA.Required = 2 },
		"ha.maxSlaves":       func(c *Config) { c.HA.MaxSlaves = 1 },
		"ha.failoverTimeout": func(c *Config) { c.HA.FailoverTimeout = 3 * time.Millisecond },
		"rights keygen":      func(c *Config) { c.Rights.KeyFile = "" },
		"ha.priority":        func(c *Config) { c.HA.Priority = -1 },
		"master.address":     func(c *Config) { c.BrokerRole, c.BrokerID, c.Master.Address = slave, 1, "b:1" },
	} {
		c := defaultConfig()
		c.BrokerRole, c.HA.Failover, c.HA.Peers = syncMaster, true, []string{c.Listen, "b:1", "c:1"}
		c.Rights.KeyFile = rightstest.New(t).KeyFile
		change(c)
		if err := c.Validate(); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// The timeout is too long for an election: only a hand-over can make the next master.
func TestAMasterThatStopsHandsOver(t *testing.T) {
	t.Parallel()
	g := group(t, syncMaster, 2, func(c *Config) {
		c.HA.Failover, c.HA.FailoverTimeout, c.HA.Priority = true, 8*time.Second, int(c.BrokerID)
		c.ShutdownTimeout = time.Minute
	})
	for _, n := range g {
		n.start()
	}
	for _, n := range g {
		n.await("failover", func(s *storagev1.StatusResponse) bool {
			return s.GetFailover().GetGroupReady() && s.GetFailover().GetObstacle() == ""
		})
	}
	g[0].fill(10)
	g[0].halt()
	if s := g[2].status(); !s.GetOpen() {
		t.Fatalf("the preferred slave has not taken over: %v", s)
	}
	g[2].awaitSlaves(1)
	g[2].fill(10)
	same(t, g[2], g[1], g[0].start())
}

// The log's file is reserved and could take puts long after the disk is full.
func TestAMasterWithoutSpaceForItsQueuesIsReplaced(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	g := group(t, syncMaster, 2, func(c *Config) { c.HA.Failover, c.HA.FailoverTimeout = true, 2*time.Second })
	disk := memfs.New()
	g[0].fs = disk
	for _, n := range g {
		n.start()
	}
	g[0].await("failover", func(s *storagev1.StatusResponse) bool { return s.GetFailover().GetGroupReady() })
	g[0].awaitSlaves(2)
	g[0].putUntilQueuesAreFull(disk)
	g[0].await("a slave with a full disk", func(s *storagev1.StatusResponse) bool {
		return s.GetRole() == storagev1.Role_ROLE_SLAVE && s.GetFailover().GetObstacle() == "DISK_FULL"
	})
	disk.SetHook(nil)
	g[0].await("space", func(s *storagev1.StatusResponse) bool { return s.GetFailover().GetObstacle() == "" })
}

// putUntilQueuesAreFull leaves no space for the queues, and returns how many puts are confirmed after that.
func (n *node) putUntilQueuesAreFull(disk *memfs.FS) (confirmed int) {
	n.t.Helper()
	disk.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindWrite && strings.Contains(op.Name, "consumequeue/") {
			return memfs.FailBefore(vfs.ErrNoSpace)
		}
		return memfs.Proceed
	})
	for ; n.put([]byte("m")).GetStatus() != storagev1.PutStatus_PUT_STATUS_DISK_FULL; confirmed++ {
		if confirmed > 10_000 {
			n.t.Fatal("puts are confirmed without space for their units")
		}
	}
	return confirmed
}

func TestAFullDiskHoldsBackNoConfirmedMessage(t *testing.T) {
	t.Parallel()
	n := alone(t)
	disk := n.inMemory()
	confirmed := n.start().awaitWritable().putUntilQueuesAreFull(disk)
	n.await("all units, and the reason", func(s *storagev1.StatusResponse) bool {
		marks := s.GetWatermarks()
		return marks.GetDispatchedOffset() == marks.GetWrittenOffset() && s.GetReason() == "DISK_FULL"
	})
	if readable := len(n.bodies("TopicTest")["m"]); readable != confirmed {
		t.Errorf("%d of %d confirmed messages are readable", readable, confirmed)
	}
	disk.SetHook(nil)
	testkit.Eventually(t, "puts with space again", func() bool {
		return n.put([]byte("later")).GetStatus() == storagev1.PutStatus_PUT_STATUS_PUT_OK
	})
}
