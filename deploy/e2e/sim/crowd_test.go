package sim

import (
	"fmt"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/replay"
	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
)

// restartWithHeap gives a proxy the budgets of a heap limit, which it reads at its start.
func (s *stage) restartWithHeap(proxy *world.Machine, limit int64) {
	start := killNode(proxy)
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	start()
	time.Sleep(3 * time.Second)
	s.awaitHealth()
}

func TestACrowdOfFirstPullsTakesNothingFromSends(t *testing.T) {
	const consumers, queues = 75, 32
	onStage(t, "sync", world.Services, func(s *stage) {
		proxy := s.world.Proxies[0]
		s.addTopic("orders", "NORMAL", 1)
		s.addTopic("crowded", "NORMAL", queues)
		filler := s.classicCallerAt(s.world.Proxies[1])
		for queue := range queues {
			s.wantSuccess(filler.send("crowded", queue, 100, ""))
		}
		s.restartWithHeap(proxy, 64<<20)
		producer := s.classicCallerAt(proxy)
		sends := []*pendingCall{producer.send("orders", 0, 100, "").wait()}
		pause := (*world.Service).Kill
		if replay.Available() {
			pause = (*world.Service).Freeze
		}
		configSyncs := []*world.Service{s.master.Services[1], s.slaves[0].Services[1]}
		time.AfterFunc(3*time.Second, inTurn(each(configSyncs, pause)...))
		var pulls []*pendingCall
		for n := range consumers {
			c := s.classicCallerAt(proxy)
			for queue := range queues {
				pulls = append(pulls, c.pull("broker-a", fmt.Sprint("g", n%5), "crowded", queue, "0"))
			}
		}
		times := s.confirmedInOrder(append(sends, producer.sendSteadily("orders", 4*time.Second)...))
		if slowest := slices.Max(times); slowest > 100*time.Millisecond {
			s.t.Errorf("a send has taken %v", slowest)
		}
		for i, pull := range pulls {
			if a := pull.wait().answer; a.Code != 0 || pull.ended.Sub(pull.began) < 2*time.Second {
				s.t.Fatalf("pull %d has got the code %d after %v: %s", i, a.Code, pull.ended.Sub(pull.began), a.Remark)
			}
		}
	}, withoutExtras)
}

// Config sync asks its storage over the network in this form, so the bytes show what it has asked for.
func TestTheStartOfAConsumerCostsNoMoreThanItsQueues(t *testing.T) {
	onStage(t, "sync", world.Services, func(s *stage) {
		bytesForEachQueue := func(queues int) int {
			name, c := fmt.Sprintf("wide-%03d", queues), s.classicCallerAt(s.world.Proxies[0])
			s.addTopic(name, "NORMAL", int32(queues))
			timesOf(queues, func(queue int) { s.wantSuccess(c.send(name, queue, 10, "")) })
			before := s.master.Host.Carried(s.master.Host)
			for queue := range queues {
				query := map[string]string{"consumerGroup": name, "topic": name, "queueId": fmt.Sprint(queue)}
				s.wantSuccess(c.pull("broker-a", name, name, queue, s.wantSuccess(c.begin(14, query, nil))["offset"]))
			}
			return (s.master.Host.Carried(s.master.Host) - before) / queues
		}
		few, many := bytesForEachQueue(16), bytesForEachQueue(128)
		s.t.Logf("each of 16 queues costs %d bytes, and each of 128 queues %d", few, many)
		if few == 0 || many > few*5/4 {
			s.t.Error("the cost of a queue grows with the topic")
		}
	}, withoutExtras)
}

func TestAQueueAtItsEndDoesNotWaitForTheBacklogsOfItsConnection(t *testing.T) {
	onStage(t, "sync", world.Services, func(s *stage) {
		proxy := s.world.Proxies[0]
		s.addTopic("orders", "NORMAL", 2)
		c := s.classicCallerAt(proxy)
		s.wantSuccess(c.send("orders", 0, 200_000, ""))
		live := c.pull("broker-a", "readers", "orders", 1, "0")
		time.Sleep(time.Second)
		s.moveApart(simnet.Path{RoundTrip: farTrip, Rate: 5e6}, proxy)
		for range 100 {
			c.pull("broker-a", "readers", "orders", 0, "0")
		}
		time.Sleep(time.Second)
		sent := c.send("orders", 1, 100, "")
		if s.wantSuccess(live); live.ended.Sub(sent.began) > 1500*time.Millisecond {
			s.t.Errorf("the new message has taken %v", live.ended.Sub(sent.began))
		}
	}, withoutExtras, withLargeMessages)
}
