package sim

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/replay"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// onSettledStages plays a scene on three nodes and on a pair.
func onSettledStages(t *testing.T, scene func(*stage)) {
	if !replay.Available() {
		t.Skip("it needs the test program of make simulate")
	}
	for layout, form := range map[string]world.Form{"3": world.Services, "witness": world.Brokers} {
		t.Run(layout, func(t *testing.T) {
			onStage(t, layout, form, func(s *stage) {
				s.check(s.createTables(s.t.Context()))
				scene(s)
			})
		})
	}
}

// settle waits until the guards for nodes that have just started are over, and returns the master and a slave.
func (s *stage) settle() (master, slave *world.Machine) {
	s.awaitHealth()
	time.Sleep(electionTime)
	s.timeToPut(s.t.Context(), s.world.Groups[0])
	master = s.masterNow()
	return master, without(s.world.Groups[0].Nodes, master)[0]
}

func killNode(m *world.Machine) (start func()) {
	return inTurn(each(m.Services, (*world.Service).Kill)...)
}

func freezeNode(m *world.Machine) (thaw func()) {
	return inTurn(each(m.Services, (*world.Service).Freeze)...)
}

// killContainer also takes the address away, so that no attempt to connect is refused.
func killContainer(m *world.Machine) (start func()) {
	return inTurn(m.Host.IgnoreDials(), killNode(m))
}

// leadsWithout reports whether the config sync node of another machine leads. It hardly waits for a silent one.
func (s *stage) leadsWithout(lost *world.Machine) bool {
	for _, n := range s.cluster.Status(s.t.Context()).Brokers[0].ConfigSyncs {
		if n.Status.GetOpen() && n.Addr != lost.Address(world.ConfigSyncPort) {
			return true
		}
	}
	return false
}

// The master cannot save the promise that a planned change needs, so it must stop and leave the change to the witness.
func TestAPairGetsOverAMasterWithAReadOnlyDisk(t *testing.T) {
	onStage(t, "witness", world.Services, func(s *stage) {
		s.check(topicChange.make(s))
		master, _ := s.settle()
		defer master.Services[0].MakeReadOnly()()
		began := time.Now()
		s.await("a message is confirmed", func() bool { return s.store("<later>") })
		if took := time.Since(began); took > 8*time.Second {
			s.t.Errorf("sends have failed for %v", took)
		}
	})
}

// The witness answers nothing while it saves, which must not look as if the candidate had been cut off.
func TestACandidateGoesOnWhenItsSlowWitnessHasSaved(t *testing.T) {
	onStage(t, "witness", world.Brokers, func(s *stage) {
		master, _ := s.settle()
		s.world.Groups[0].Witness.SetSyncTime(time.Second)
		master.PowerOff(memfs.OnlySynced)
		if took := s.timeToPut(s.t.Context(), s.world.Groups[0]); took > 9*time.Second {
			s.t.Errorf("sends have failed for %v", took)
		}
	})
}

// The witness saves its stamps all the time while the log grows, and no heartbeat may wait for that.
func TestASlowWitnessRespondsWhileTheLogGrows(t *testing.T) {
	onStage(t, "witness", world.Brokers, func(s *stage) {
		s.settle()
		s.world.Groups[0].Witness.SetSyncTime(600 * time.Millisecond)
		for range 60 {
			s.timeToPut(s.t.Context(), s.world.Groups[0])
			status := s.cluster.Status(s.t.Context())
			if s.excuseNewGroup(status); !status.Healthy() {
				s.t.Fatalf("the cluster is not healthy: %+v", status.Brokers[0])
			}
			time.Sleep(time.Second / 2)
		}
	})
}

func TestHowSoonAGroupGetsOverALoss(t *testing.T) {
	onSettledStages(t, func(s *stage) {
		for _, loss := range []struct {
			name       string
			lose       func(*world.Machine) func()
			ofSlave    bool
			put, leads time.Duration
		}{
			{"the master is killed", killNode, false, crashBound, crashBound},
			{"a slave is killed", killNode, true, crashBound, crashBound},
			{"the master's container is killed", killContainer, false, 2 * time.Second, 3 * time.Second},
			{"the master falls silent", freezeNode, false, silenceBound, silenceBound},
		} {
			m, slave := s.settle()
			if loss.ofSlave {
				m = slave
			}
			g, began, back := s.world.Groups[0], time.Now(), loss.lose(m)
			put := s.timeToPut(s.t.Context(), g) - s.witnessTime(g)
			for !s.leadsWithout(m) && time.Since(began) < groupBound {
				time.Sleep(putPause)
			}
			leads := time.Since(began) - s.witnessTime(g)
			s.t.Logf("%s: a put is confirmed after %v, and config sync leads after %v", loss.name, put, leads)
			if put > loss.put || leads > loss.leads {
				s.t.Errorf("the bounds are %v and %v", loss.put, loss.leads)
			}
			back()
		}
	})
}

func TestALivingMasterStays(t *testing.T) {
	onSettledStages(t, func(s *stage) {
		master, slave := s.settle()
		expectNoElection := func(after string, heal func(), lasts time.Duration) {
			time.Sleep(lasts)
			heal()
			s.settle()
			for _, n := range s.cluster.Status(s.t.Context()).Brokers[0].Storages {
				if epoch := n.Status.GetPromisedEpoch(); epoch != 1 {
					s.t.Fatalf("%s has promised epoch %d after %s", n.Addr, epoch, after)
				}
			}
		}
		expectNoElection("a freeze", freezeNode(master), 2*time.Second)
		for _, other := range s.world.Machines {
			master.Host.Reset(other.Host)
		}
		expectNoElection("a reset of all connections", func() {}, 0)
		expectNoElection("a firewall has rejected one slave", rejectBothWays(master)(slave.Host), silenceBound)
	})
}

// TestACrashFailsNoSend also has applications, which use separate proxies.
func TestACrashFailsNoSend(t *testing.T) {
	if !replay.Available() {
		t.Skip("it needs the test program of make simulate")
	}
	var timeline bytes.Buffer
	o := Options{Seed: 1, Duration: time.Second, Faults: []string{"crash"}, AtOnce: 1, Timeline: &timeline}
	play(t, o, "3", "services", func(Result) {
		if !strings.Contains(timeline.String(), "after the fault; the bound is "+crashBound.String()) {
			t.Error("no settled master was killed")
		}
	})
}
