package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

// countedTrip is the round trip in which these scenes count.
const countedTrip = 80 * time.Millisecond

// wantTrips checks the median of some times.
func (s *stage) wantTrips(job string, most float64, times []time.Duration) {
	s.t.Helper()
	slices.Sort(times)
	trips := float64(times[len(times)/2]) / float64(countedTrip)
	s.t.Logf("%s: %.2f round trips", job, trips)
	if trips > most {
		s.t.Errorf("%s: %.2f round trips, want at most %v", job, trips, most)
	}
}

// confirmedInOrder checks that these were all sends to their queue, each stored once, and returns their times.
func (s *stage) confirmedInOrder(sends []*pendingCall) (times []time.Duration) {
	s.t.Helper()
	for i, send := range sends {
		if a := send.wait().answer; a.Code != 0 || a.Fields["queueOffset"] != fmt.Sprint(i) {
			s.t.Fatalf("send %d has got the code %d and the offset %q: %s", i, a.Code, a.Fields["queueOffset"], a.Remark)
		}
		times = append(times, send.ended.Sub(send.began))
	}
	return times
}

func timesOf(count int, job func(i int)) (times []time.Duration) {
	for i := range count {
		began := time.Now()
		job(i)
		times = append(times, time.Since(began))
	}
	return times
}

func TestIndependentWorkOverlaps(t *testing.T) {
	inBothForms(t, "3", func(s *stage, proxy *world.Machine) {
		s.moveApart(simnet.Path{RoundTrip: countedTrip}, s.world.Machines...)
		s.addTopic("steady", "NORMAL", 1)
		c := s.classicCallerAt(proxy)
		s.wantTrips("overlapping sends", 2.1, s.confirmedInOrder(c.sendSteadily("steady", 2*time.Second)))
		s.wantTrips("16 large and small sends", 5, s.mixedSendTimes(c, 0))
		s.wantTrips("16 small and large sends", 5, s.mixedSendTimes(c, 3))
		s.wantTrips("a batch of 16 delayed messages", 4, s.delayedBatchTimes(proxy))
		s.wantTrips("concurrent acknowledgements", 1.2, s.acknowledgementTimes(proxy))
	})
}

func TestThePartsOfABatchOverlapInSeveralBrokerGroups(t *testing.T) {
	inBothForms(t, "mutual", func(s *stage, proxy *world.Machine) {
		s.moveApart(simnet.Path{RoundTrip: countedTrip}, s.world.Machines...)
		s.addTopic("keyed", "FIFO", 1)
		c := s.grpcCallerAt(proxy, "keyed", "readers")
		s.wantTrips("a batch of 16 message groups", 4, timesOf(3, func(int) {
			c.sendBatch(16, 200, func(p *v2.SystemProperties) { p.MessageGroup = new(p.GetMessageId()) })
		}))
	})
}

// mixedSendTimes makes bursts of 16 sends to one queue, in which every fourth send is large.
func (s *stage) mixedSendTimes(c *classicCaller, firstLarge int) []time.Duration {
	topic := fmt.Sprint("mixed", firstLarge)
	s.addTopic(topic, "NORMAL", 1)
	var sends []*pendingCall
	return timesOf(3, func(int) {
		for i := range 16 {
			size := 200
			if i%4 == firstLarge {
				size = 270_000
			}
			sends = append(sends, c.send(topic, 0, size, ""))
		}
		s.confirmedInOrder(sends)
	})
}

func (s *stage) delayedBatchTimes(proxy *world.Machine) []time.Duration {
	s.addTopic("delayed", "DELAY", 1)
	c := s.grpcCallerAt(proxy, "delayed", "patient")
	c.receive(0)
	due := timestamppb.New(time.Now().Add(10 * time.Second))
	times := timesOf(3, func(int) {
		c.sendBatch(16, 200, func(p *v2.SystemProperties) { p.DeliveryTimestamp = due })
	})
	time.Sleep(time.Until(due.AsTime()) + 2*time.Second)
	got := append(c.receive(0), c.receive(0)...)
	if len(got) != 48 || !slices.IsSortedFunc(got, func(a, b *v2.Message) int {
		return strings.Compare(a.GetSystemProperties().GetMessageId(), b.GetSystemProperties().GetMessageId())
	}) {
		s.t.Errorf("%d of 48 delayed messages have come, or they are out of order", len(got))
	}
	return times
}

// acknowledgementTimes has eight threads acknowledge a batch, from the moment of its arrival.
func (s *stage) acknowledgementTimes(proxy *world.Machine) []time.Duration {
	s.addTopic("acknowledged", "NORMAL", 1)
	c := s.grpcCallerAt(proxy, "acknowledged", "workers")
	c.receive(0)
	c.sendBatch(32, 200, nil)
	held := c.receive(5 * time.Second)
	if len(held) != 32 {
		s.t.Fatalf("%d of 32 messages have come", len(held))
	}
	var threads sync.WaitGroup
	times := make([][]time.Duration, 8)
	for thread := range times {
		threads.Go(func() { times[thread] = timesOf(4, func(i int) { c.acknowledge(held[4*thread+i]) }) })
		time.Sleep(countedTrip / 8)
	}
	threads.Wait()
	return slices.Concat(times...)
}

func TestRepeatedSendsOverlapAfterAReset(t *testing.T) {
	inBothForms(t, "3", func(s *stage, proxy *world.Machine) {
		s.moveApart(simnet.Path{RoundTrip: countedTrip}, s.world.Machines...)
		s.addTopic("orders", "NORMAL", 1)
		time.AfterFunc(time.Second, func() { proxy.Host.Reset(s.master.Host) })
		times := s.confirmedInOrder(s.classicCallerAt(proxy).sendSteadily("orders", 3*time.Second))
		s.wantTrips("the slowest repeated send", 12, []time.Duration{slices.Max(times)})
	})
}

// The new master refuses sends until the far node follows it.
func TestHeldSendsOverlapAfterACrash(t *testing.T) {
	inBothForms(t, "3", func(s *stage, proxy *world.Machine) {
		s.moveApart(simnet.Path{RoundTrip: countedTrip}, s.slaves[1])
		s.addTopic("orders", "NORMAL", 1)
		time.Sleep(15 * time.Second) // The group settles.
		time.AfterFunc(time.Second, func() {
			for _, service := range s.master.Services {
				service.Kill()
			}
		})
		s.confirmedInOrder(s.classicCallerAt(proxy).sendSteadily("orders", 4*time.Second))
	})
}

func TestTheWaitingSendsOfADeposedMasterAreRepeated(t *testing.T) {
	for _, layout := range []string{"3", "witness"} {
		t.Run(layout, func(t *testing.T) {
			inBothForms(t, layout, func(s *stage, proxy *world.Machine) {
				if s.world.Form == world.Brokers {
					proxy = s.master
				}
				s.addTopic("orders", "NORMAL", 1)
				s.addTopic("later", "DELAY", 1)
				time.Sleep(15 * time.Second) // The group settles.
				c := s.classicCallerAt(proxy)
				c.send("later", 0, 1, "").wait()
				sends := c.sendSteadily("orders", 100*time.Millisecond)
				var cuts, heals []func()
				for _, slave := range s.slaves {
					cuts = append(cuts, s.master.Host.Cut(slave.Host))
				}
				timed := c.send("later", 0, 1, "TIMER_DELAY_SEC\x0160\x02")
				sends = append(sends, c.sendSteadily("orders", 100*time.Millisecond)...)
				for _, m := range s.world.Groups[0].Members() { // They take the master for dead.
					if m != s.master {
						heals = append(heals, rejectBothWays(s.master)(m.Host))
					}
				}
				inTurn(cuts...)()
				time.Sleep(500 * time.Millisecond)
				inTurn(heals...)()
				s.confirmedInOrder(append(sends, c.sendSteadily("orders", time.Second)...))
				if a := timed.wait().answer; a.Code != 0 {
					s.t.Errorf("the delayed message has got the code %d: %s", a.Code, a.Remark)
				}
				if s.masterNow() == s.master {
					s.t.Error("the master has kept its role")
				}
			})
		})
	}
}
