package pulls

import (
	"context"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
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

func TestSendsThatHangLeaveMemoryToOtherBrokerGroups(t *testing.T) {
	s := serverOfGroups(2)
	for range 1000 {
		newTestConn(s, s.brokers[0].brokerGroup).TryChargeMemory(minPullBytes)
	}
	other := newTestConn(s, s.brokers[1].brokerGroup)
	for i := range 16 {
		if !other.TryChargeMemory(minPullBytes) {
			t.Fatalf("the sends of one broker group leave room for only %d sends at another", i)
		}
	}
}

func TestAWaitForAWorkerDoesNotProlongAPull(t *testing.T) {
	const hold = 15 * time.Second
	came := time.Now().Add(-hold - 2*time.Second)
	p := &pull{request: &requests.Request{StartedAt: came}, longPollTime: hold, stepStartedAt: time.Now()}
	s := serverOfGroups(1)
	p.cursor, p.broker, p.memory = new(cursor), s.brokers[0], newTestConn(s, nil).Answers.Reserve()
	p.readPatiently(nil, new(storagev1.GetRequest), consume.Padding{}, func(
		ctx context.Context, _ *coordinator.Serving, _ *storagev1.GetRequest, _ consume.Padding,
	) (consume.ReadResult, error) {
		if end, _ := ctx.Deadline(); end.Sub(came) > hold+readGrace {
			t.Errorf("the read may end %v after the pull has come", end.Sub(came))
		}
		return consume.ReadResult{}, nil
	})
}
