package sim

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

func TestAnEpochWithoutItsEventIsFound(t *testing.T) {
	node := &client.NodeStatus{Epochs: []*storagev1.Epoch{
		{Epoch: 1, Id: 11},
		{Epoch: 2, Id: 22, StartOffset: 5},
		{Epoch: 3, Id: 33, StartOffset: 5},
		{Epoch: 4, Id: 44, StartOffset: 9},
	}}
	first := judge.Findingf(judge.EventMissing, "the epoch 1 of a has no event")
	last := judge.Findingf(judge.EventMissing, "the epoch 4 of a has no event")
	for earlier, want := range map[bool][]judge.Finding{false: {last}, true: {first, last}} {
		if got := epochsWithoutEvent("a", node, []*admin.Event{{EpochId: 33}}, earlier); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func (s *stage) events(since time.Time) []*admin.Event {
	s.t.Helper()
	events, _, err := s.cluster.Events(s.t.Context(), admin.EventQuery{Since: since})
	s.check(err)
	return events
}

// awaitEvent returns the first event since a time that has a kind, such as ELECTION, and a cause.
func (s *stage) awaitEvent(since time.Time, kind, cause string) (found *admin.Event) {
	s.t.Helper()
	s.await("the event "+kind+" "+cause, func() bool {
		for _, e := range s.events(since) {
			if e.GetKind().String() == "EVENT_KIND_"+kind && e.GetCause() == cause {
				found = e
			}
		}
		return found != nil
	})
	s.t.Logf("%s Pause: %v", found.GetSummary(), found.GetPause().AsDuration())
	return found
}

func storageOf(m *world.Machine) string { return m.Address(world.StoragePort) }

func terminateNode(m *world.Machine) (start func()) {
	return inTurn(each(m.Services, (*world.Service).Terminate)...)
}

func TestAChangeOfTheMasterHasItsCauseAndItsPause(t *testing.T) {
	withSpans := func(o *world.Options) { o.Spans = &spantest.Recorder{} }
	for layout, form := range map[string]world.Form{"3": world.Services, "witness": world.Brokers} {
		t.Run(layout, func(t *testing.T) {
			onStage(t, layout, form, func(s *stage) {
				s.check(s.createTables(s.t.Context()))
				for _, loss := range []struct {
					kind, cause string
					lose        func(*world.Machine) func()
				}{
					{"ELECTION", "MASTER_CRASHED", killNode},
					{"ELECTION", "MASTER_SILENT", s.silence},
					{"HANDOVER", "MASTER_STOPPED", terminateNode},
				} {
					old, _ := s.settle()
					began, back := time.Now(), loss.lose(old)
					e := s.awaitEvent(began, loss.kind, loss.cause)
					if e.GetPreviousMaster() != storageOf(old) || len(e.GetVoters()) < 2 || e.GetVoters()[0] != e.GetNode() ||
						len(e.GetTraceId()) != 32 {
						t.Errorf("the event is %v", e)
					}
					// A master that stops serves until it hands over. A silent one was last heard a heartbeat before.
					passed, pause := e.GetTime().AsTime().Sub(began), e.GetPause().AsDuration()
					if pause <= 0 || pause > passed+time.Second || loss.kind == "ELECTION" && pause < passed-time.Second/10 {
						t.Errorf("the event comes %v after the fault, and has a pause of %v", passed, pause)
					}
					back()
				}
				s.settle() // A process that is ended during its start leaves the workers of its gRPC server behind.
			}, withoutExtras, withSpans)
		})
	}
}

func TestEventsOutliveTheirNodes(t *testing.T) {
	onStage(t, "3", world.Services, func(s *stage) {
		s.check(s.createTables(s.t.Context()))
		old, _ := s.settle()
		g, began := s.world.Groups[0], time.Now()
		var heals []func()
		for _, slave := range without(g.Nodes, old) {
			heals = append(heals, old.Host.Cut(slave.Host), slave.Host.Cut(old.Host))
		}
		unconfirmed, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		s.timeToPut(unconfirmed, g)
		s.awaitEvent(began, "ELECTION", "MASTER_SILENT")
		inTurn(heals...)()
		bytes := s.awaitEvent(began, "TRUNCATION", "DIVERGED").GetTruncatedBytes()
		if got := s.awaitEvent(began, "ELECTION", "MASTER_SILENT").GetTruncatedBytes(); got != bytes || got == 0 {
			t.Errorf("the election shows %d truncated bytes, and the truncation %d", got, bytes)
		}

		_, slave := s.settle()
		before := s.events(time.Time{})
		time.Sleep(6 * time.Second) // The events of slaves are saved after 5 s.
		began = time.Now()
		powerOff := func(m *world.Machine) func() { return m.PowerOff(memfs.OnlySynced) }
		inTurn(each(g.Nodes, powerOff)...)()
		s.awaitHealth()
		if e := s.awaitEvent(began, "ELECTION", "STARTED_AFTER_CRASH"); e.GetPause() != nil {
			t.Errorf("the pause of a blackout is not known, but the event is %v", e)
		}
		on := powerOff(slave)
		slave.Erase()
		on()
		s.settle()
		back := inTurn(each(without(g.Nodes, slave), killNode)...)
		after := s.events(time.Time{})
		back()
		s.settle()
		for _, e := range before {
			if !slices.ContainsFunc(after, func(kept *admin.Event) bool { return kept.GetId() == e.GetId() }) {
				t.Errorf("the node that was replaced lacks %v", e)
			}
		}
	}, withoutExtras)
}

func TestSendsThatStopWithoutAnElectionHaveEvents(t *testing.T) {
	onStage(t, "3", world.Services, func(s *stage) {
		s.check(s.createTables(s.t.Context()))
		master, _ := s.settle()
		began := time.Now()
		back := inTurn(each(without(s.world.Groups[0].Nodes, master), killNode)...)
		s.awaitEvent(began, "SLAVE_BEHIND", "DISCONNECTED")
		s.awaitEvent(began, "SENDS_STOPPED", "TOO_FEW_SLAVES")
		time.Sleep(time.Minute)
		back()
		pause := s.awaitEvent(began, "SENDS_RESUMED", "TOO_FEW_SLAVES").GetPause().AsDuration()
		behind := s.awaitEvent(began, "SLAVE_IN_SYNC", "").GetTimeBehind().AsDuration()
		if min(pause, behind) < time.Minute || max(pause, behind) > time.Since(began) {
			t.Errorf("sends have paused for %v, and the slave was behind for %v", pause, behind)
		}
	}, withoutExtras)
}

func TestAnOperatorsChangesHaveEvents(t *testing.T) {
	onStage(t, "standby", world.Services, func(s *stage) {
		s.check(s.createTables(s.t.Context()))
		_, slave := s.settle()
		began := time.Now()
		s.promoteNode(slave, false)
		s.awaitEvent(began, "HANDOVER", "OPERATOR")
		s.settle()
		standby, err := s.adminOf(s.world.Groups[0].Standby)
		s.check(err)
		_, err = standby.ChangeSite(s.t.Context(), storagev1.SiteAction_SITE_ACTION_SWITCH, false)
		s.check(err)
		e := s.awaitEvent(began, "SITE_SWITCH", "OPERATOR")
		if e.GetNode() != storageOf(s.world.Groups[0].Standby) || e.GetPreviousMaster() != storageOf(slave) ||
			e.GetPause().AsDuration() <= 0 {
			t.Errorf("the event is %v", e)
		}
	}, withoutExtras)
}
