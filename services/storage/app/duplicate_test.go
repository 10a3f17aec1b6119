package app

import (
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// The master has no list of its slaves here, so the address that both processes advertise decides. If no process
// answers there, the later one keeps the link.
func TestACopiedSlave(t *testing.T) {
	t.Parallel()
	for name, answers := range map[string]bool{"the original answers": true, "the address is silent": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			master := alone(t).start().awaitWritable()
			first, second := follower(t, 1, master), follower(t, 1, master)
			linked, refused, address := first, second, first.cfg.Listen
			if !answers {
				linked, refused, address = second, first, servicetest.FreeAddr(t)
			}
			first.cfg.Advertise, second.cfg.Advertise = address, address
			first.start().await("a link", func(st *storagev1.StatusResponse) bool {
				return st.GetUpstream().GetConnects() > 0
			})
			second.start()
			refused.await("the refusal", func(st *storagev1.StatusResponse) bool {
				return namesCopy(st.GetUpstream().GetReason(), st.GetUpstream().GetRemedy())
			})
			master.await("the duplicate", func(st *storagev1.StatusResponse) bool {
				slaves := st.GetSlaves()
				return len(slaves) == 1 && namesCopy(slaves[0].GetReason(), slaves[0].GetRemedy())
			})
			master.fill(50)
			linked.awaitEnd(master.end64())
			if c := strings.Count(master.log.String(), "two processes call as one node"); c != 1 {
				t.Errorf("the master logged it %d times", c)
			}
			if !answers {
				linked.halt()
				refused.awaitEnd(master.end64())
				master.await("a slave without a duplicate", func(st *storagev1.StatusResponse) bool {
					return len(st.GetSlaves()) == 1 && st.GetSlaves()[0].GetReason() == ""
				})
			}
		})
	}
}

func namesCopy(reason, remedy string) bool {
	return reason == "DUPLICATE_NODE_ID" && strings.Contains(remedy, "copy") && strings.Contains(remedy, "from 127.0.0.1")
}

func TestTheWitnessRefusesACopyOfAMasterThatIsAlone(t *testing.T) {
	t.Parallel()
	m, s := pairOf(newNode(t, 0, witnessOnly).start())
	disk := memfs.New()
	m.fs = disk
	s.start()
	m.start().awaitGroupReason("")
	s.halt()
	m.awaitGroupReason("ONE_COPY")
	m.fill(1)
	copied := newNode(t, 0, syncMaster, func(c *Config) {
		c.HA, c.Advertise, c.StorePathRootDir = m.cfg.HA, m.cfg.Listen, m.cfg.StorePathRootDir
		c.HA.FailoverTimeout = 4 * time.Second
	})
	copied.fs = disk.CrashClone(memfs.OnlySynced)
	st := copied.start().await("the refusal", func(st *storagev1.StatusResponse) bool {
		witness := st.GetFailover().GetWitness()
		return namesCopy(witness.GetReason(), witness.GetRemedy())
	})
	if st.GetOpen() {
		t.Errorf("the copy takes sends: %v", st)
	}
	m.fill(1)
}
