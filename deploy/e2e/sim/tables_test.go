package sim

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/network"
)

// stage is a healthy cluster without applications, for a test that plays its faults itself.
type stage struct {
	*run
	t       *testing.T
	tables  *config.Client
	storage *client.Client
	// master and slaves are the first broker group's at the start.
	master *world.Machine
	slaves []*world.Machine
}

func onStage(t *testing.T, layout string, form world.Form, scene func(*stage), settings ...func(*world.Options)) {
	var timeline bytes.Buffer
	l, err := world.FindLayout(layout)
	if err != nil {
		t.Fatal(err)
	}
	prepareBubble(t, 1)
	defer func() {
		if t.Failed() {
			t.Log("the timeline:\n", timeline.String())
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		s := &stage{t: t}
		s.run, err = newRun(s.t.Context(), Options{Seed: 1, Layout: l, Form: form, Timeline: &timeline})
		s.check(err)
		for _, set := range settings {
			set(&s.world.Options)
		}
		machines, stop := context.WithCancel(s.t.Context())
		var running sync.WaitGroup
		running.Go(func() { s.world.Run(machines) })
		defer func() {
			_ = s.cluster.Close()
			stop()
			running.Wait()
			time.Sleep(time.Minute) // see Play
		}()
		s.tables, err = s.cluster.Brokers()[0].Config()
		s.check(err)
		s.storage, err = s.cluster.Brokers()[0].Storage()
		s.check(err)
		s.awaitHealth()
		s.master = s.masterNow()
		s.slaves = slices.DeleteFunc(slices.Clone(s.world.Groups[0].Nodes),
			func(m *world.Machine) bool { return m == s.master })
		scene(s)
	})
}

func (s *stage) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// await fails unless the condition holds within 30 simulated seconds.
func (s *stage) await(what string, holds func() bool) {
	s.t.Helper()
	for end := time.Now().Add(30 * time.Second); !holds(); time.Sleep(500 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("not in time: %s; the status: %s", what, problemsOf(s.cluster.Status(s.t.Context())))
		}
	}
}

func (s *stage) awaitHealth() {
	s.t.Helper()
	s.await("the cluster is healthy", func() bool {
		status := s.cluster.Status(s.t.Context())
		s.excuseNewGroup(status)
		return status.Healthy()
	})
}

// masterNow returns the master of the first broker group, or nil.
func (s *stage) masterNow() *world.Machine {
	addr, _ := s.storage.FindMaster(s.t.Context())
	return machineAt(s.world.Groups[0], world.StoragePort, addr)
}

func (s *stage) leads() bool {
	_, err := s.tables.FindMaster(s.t.Context())
	return err == nil
}

func (s *stage) promoteNode(m *world.Machine, force bool) {
	s.t.Helper()
	node, err := s.storage.Admin(m.Address(world.StoragePort))
	s.check(err)
	_, err = node.Promote(s.t.Context(), force)
	s.check(err)
}

// stop ends a service in order.
func (s *stage) stop(service *world.Service) (start func()) {
	start = service.Terminate()
	service.AwaitEnd()
	return start
}

// tableChange is a change of one table.
type tableChange struct {
	make func(s *stage) error
	kept func(s *stage) bool
}

var topicChange = tableChange{
	make: func(s *stage) error {
		_, err := s.tables.Topics().Create(s.t.Context(), newTopic("orders"), nil)
		return err
	},
	kept: func(s *stage) bool {
		_, err := s.tables.Topics().Get(s.t.Context(), "orders")
		return err == nil
	},
}

var groupChange = tableChange{
	make: func(s *stage) error {
		_, err := s.tables.Groups().Create(s.t.Context(), &config.Group{Name: "billing"}, nil)
		return err
	},
	kept: func(s *stage) bool {
		_, err := s.tables.Groups().Get(s.t.Context(), "billing")
		return err == nil
	},
}

var offsetChange = tableChange{
	make: func(s *stage) error {
		_, err := s.tables.Offsets().Commit(s.t.Context(), &config.Offset{Group: "billing", Topic: "old"}, true)
		return err
	},
	kept: func(s *stage) bool {
		offsets, _ := s.tables.Offsets().Query(s.t.Context(), "billing", "old")
		return len(offsets) == 1
	},
}

// changeAlone makes a change while the slave of a pair is stopped, and returns what starts the slave's services.
func (s *stage) changeAlone(c tableChange) (storage, configSync func()) {
	_, err := s.tables.Topics().Create(s.t.Context(), newTopic("old"), nil)
	s.check(err)
	time.Sleep(time.Second)
	storage, configSync = s.stop(s.slaves[0].Services[0]), s.stop(s.slaves[0].Services[1])
	time.Sleep(2 * time.Second)
	s.check(c.make(s))
	return storage, configSync
}

func (s *stage) wantKept(c tableChange) {
	s.t.Helper()
	s.awaitHealth()
	if !c.kept(s) {
		s.t.Error("the change is undone")
	}
}

func TestAMasterWaitsForItsLateConfigSyncNode(t *testing.T) {
	for name, c := range map[string]tableChange{"topic": topicChange, "group": groupChange, "offset": offsetChange} {
		if testing.Short() && name != "topic" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			onStage(t, "witness", world.Services, func(s *stage) {
				slaveStorage, slaveTables := s.changeAlone(c)
				// The storage has had no time to note the change.
				storage, tables := s.master.Services[0].Kill(), s.master.Services[1].Kill()
				storage()
				slaveStorage()
				slaveTables()
				time.Sleep(20 * time.Second)
				if s.masterNow() != s.master {
					t.Error("the master has handed over to a slave with old tables")
				}
				tables()
				s.wantKept(c)
			})
		})
	}
}

func TestAMasterThatStopsLeavesNoSlaveWithOldTablesInCharge(t *testing.T) {
	onStage(t, "witness", world.Services, func(s *stage) {
		slaveStorage, slaveTables := s.changeAlone(topicChange)
		slaveStorage()
		time.Sleep(3 * time.Second)
		storage, tables := s.stop(s.master.Services[0]), s.stop(s.master.Services[1])
		slaveTables()
		time.Sleep(6 * time.Second)
		if s.masterNow() != nil {
			t.Error("the slave is master")
		}
		storage()
		tables()
		s.wantKept(topicChange)
	})
}

// The storages of the slaves are current, so one of them becomes master. Its config sync node is not.
func TestAConfigSyncNodeThatWasAwayWaitsForTheCurrentOne(t *testing.T) {
	for _, tc := range []struct {
		layout  string
		change  tableChange
		givenUp bool
	}{
		{"witness", groupChange, true},
		{"witness", topicChange, false},
		{"3", groupChange, false},
		{"sync", topicChange, false},
	} {
		if testing.Short() && !tc.givenUp {
			continue
		}
		t.Run(tc.layout, func(t *testing.T) {
			onStage(t, tc.layout, world.Services, func(s *stage) {
				time.Sleep(time.Second)
				var slaveTables []func()
				for _, m := range s.slaves {
					slaveTables = append(slaveTables, m.Services[1].Kill())
				}
				if err := tc.change.make(s); !s.world.Layout.Failover || !errors.Is(err, config.ErrChangeNotConfirmed) {
					s.check(err)
				}
				time.Sleep(6 * time.Second) // without failover the note takes that long
				storage, tables := s.master.Services[0].Kill(), s.master.Services[1].Kill()
				inTurn(slaveTables...)()
				if !s.world.Layout.Failover {
					s.promoteNode(s.slaves[0], false)
				}
				time.Sleep(10 * time.Second)
				_, err := s.tables.FindMaster(s.t.Context())
				if e := errdefs.As(err); e == nil || !strings.Contains(e.Msg, "TABLES_BEHIND") {
					t.Fatalf("the search for a leader: %v", err)
				}
				if tc.givenUp {
					s.promoteNode(s.masterNow(), true)
					s.await("a config sync node leads", s.leads)
					return
				}
				storage()
				tables()
				s.wantKept(tc.change)
			})
		})
	}
}

func TestAClientThatOnlyReadsFollowsTheMaster(t *testing.T) {
	onStage(t, "sync", world.Brokers, func(s *stage) {
		reader, err := config.Dial(config.Options{
			Addresses: s.tables.Addresses(), Network: network.New(s.clients.NewSockets()),
		})
		s.check(err)
		defer reader.Close()
		_, err = reader.Topics().Version(s.t.Context())
		s.check(err)
		s.promoteNode(s.slaves[0], false)
		s.awaitHealth()
		defer cutBothWays(s.master)(s.slaves[0].Host)() // the former master gets no further change
		s.check(topicChange.make(s))
		if _, err := reader.Topics().Get(s.t.Context(), "orders"); err != nil {
			t.Errorf("the reader has not asked the master: %v", err)
		}
	})
}
