package pulls

import (
	"context"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/classictest"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/clients"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/groups"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
)

func serverOfGroups(count int) *Service {
	env := classictest.NewEnv(64<<20, make([]string, count)...)
	return New(Options{}, env, groups.New(env, nil), clients.New(env), nil)
}

func newTestConn(s *Service, brokerOfPort *brokers.Broker) *Conn {
	return s.NewConn(s.groups.NewConn(s.clients.NewConn(classictest.NewConn(s.env, brokerOfPort))))
}

func TestTwentyBrokerGroupsShareOneWindowEvenly(t *testing.T) {
	const read = 100 << 10
	s := serverOfGroups(20)
	var underWay []*budgetShare
	claim := func(share *budgetShare) { share.takeLater(read, func() { underWay = append(underWay, share) }) }
	for _, b := range s.brokers {
		for range 200 {
			claim(b.backlogWindow)
		}
	}
	for range 1000 {
		if len(underWay)*read > backlogWindow {
			t.Fatalf("%d bytes are under way", len(underWay)*read)
		}
		ended := underWay[0]
		underWay = underWay[1:]
		ended.give(read)
		claim(ended)
	}
	for i, b := range s.brokers {
		if got := b.backlogWindow.used / read; got != backlogWindow/20/read {
			t.Errorf("broker group %d has %d reads under way", i, got)
		}
	}
}

func TestABrokerGroupAloneGrowsIntoTheWholeWindow(t *testing.T) {
	share := serverOfGroups(20).brokers[0].backlogWindow
	for range 100 {
		share.takeLater(minPullBytes, func() {})
	}
	for range backlogWindow / minPullBytes {
		share.give(minPullBytes)
	}
	if share.used != backlogWindow {
		t.Errorf("%d bytes are under way", share.used)
	}
}

func TestABrokerGroupThatHangsLeavesAnotherItsShare(t *testing.T) {
	s := serverOfGroups(2)
	hung, healthy := s.brokers[0].backlogWindow, s.brokers[1].backlogWindow
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if !hung.take(ended, backlogWindow) || hung.take(ended, 1) || hung.hasWaiters() {
		t.Error("a broker group alone does not get exactly the window, or a claim has outlived its context")
	}
	if !healthy.tryTake(backlogWindow/8) || !healthy.tryTake(3*backlogWindow/8) {
		t.Error("the healthy broker group does not get half of the window")
	}
}

func TestWhatHangsLeavesMemoryToOtherBrokerGroups(t *testing.T) {
	send := func(c *Conn) bool { return c.TryChargeMemory(minPullBytes) }
	read := func(c *Conn) bool {
		return (&pull{conn: c, groupQueue: groupQueue{broker: c.service.brokerOf(c.BrokerOfPort)}}).tryReserveForRead()
	}
	for name, take := range map[string]func(*Conn) bool{"sends": send, "reads": read} {
		s := serverOfGroups(2)
		for range 1000 {
			take(newTestConn(s, s.brokers[0].brokerGroup))
		}
		other := newTestConn(s, s.brokers[1].brokerGroup)
		for i := range 16 {
			if !send(other) || !read(other) {
				t.Fatalf("the %s of one broker group leave room for only %d sends and reads at another", name, i)
			}
		}
	}
}

func TestAWaitForAWorkerDoesNotProlongAPull(t *testing.T) {
	const hold = 15 * time.Second
	came := time.Now().Add(-hold - 2*time.Second)
	p := &pull{request: &requests.Request{StartedAt: came}, longPollTime: hold, stepStartedAt: time.Now()}
	p.cursor = new(cursor)
	p.readPatiently(nil, func(ctx context.Context) (consume.ReadResult, error) {
		if end, _ := ctx.Deadline(); end.Sub(came) > hold+readGrace {
			t.Errorf("the read may end %v after the pull has come", end.Sub(came))
		}
		return consume.ReadResult{}, nil
	})
}
