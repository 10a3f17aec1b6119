package sim

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// readOverThinLink runs readers at a proxy that has a thin link. Each returns the bytes that it has got.
func (s *stage) readOverThinLink(proxy *world.Machine, want int, readers []func(end time.Time) int) {
	const rate = 5e6
	s.moveApart(simnet.Path{RoundTrip: 150 * time.Millisecond, Rate: rate}, proxy)
	carried := func() (bytes int) {
		for _, m := range s.world.Machines {
			if m != proxy {
				bytes += m.Host.Carried(proxy.Host)
			}
		}
		return bytes
	}
	began, before := time.Now(), carried()
	end := began.Add(time.Duration(2*want/rate+5) * time.Second)
	var all sync.WaitGroup
	var got atomic.Int64
	for _, read := range readers {
		all.Go(func() { got.Add(int64(read(end))) })
	}
	all.Wait()
	crossed := carried() - before
	s.t.Logf("in %v, %d MB have crossed the link, and %d MB have arrived", time.Since(began), crossed/1e6, got.Load()/1e6)
	if int(got.Load()) < want || crossed > want*12/10 {
		s.t.Errorf("want %d MB to cross the link once, and to arrive", want/1e6)
	}
}

// pullUntil reads the first messages of a queue as a push consumer does, and returns their bytes.
func (c *classicCaller) pullUntil(end time.Time, group string, queue, count int) (bytes int) {
	for offset := "0"; offset != fmt.Sprint(count) && time.Now().Before(end); {
		call := c.begin(11, map[string]string{
			"consumerGroup": group, "topic": "orders", "queueId": fmt.Sprint(queue), "queueOffset": offset,
			"maxMsgNums": "32", "sysFlag": "6", "subscription": "*", "suspendTimeoutMillis": "15000",
		}, nil).wait()
		if next, ok := call.answer.Fields["nextBeginOffset"]; ok && call.ended.Sub(call.began) < 30*time.Second {
			offset, bytes = next, bytes+call.bodySize
		} else {
			time.Sleep(3 * time.Second)
		}
	}
	return bytes
}

func TestWhatCrossesAThinLinkReachesClassicConsumers(t *testing.T) {
	for name, tc := range map[string]struct{ connections, groups, queues, messages, size int }{
		"many queues":    {1, 16, 32, 4, 60_000},
		"many consumers": {64, 64, 8, 4, 60_000},
		"large messages": {2, 2, 8, 1, 4_000_000},
	} {
		t.Run(name, func(t *testing.T) {
			inBothForms(t, "sync", func(s *stage, proxy *world.Machine) {
				s.addTopic("orders", "NORMAL", int32(tc.queues))
				var callers []*classicCaller
				for range tc.connections {
					callers = append(callers, s.classicCallerAt(proxy))
				}
				for i := range tc.queues * tc.messages {
					callers[0].send("orders", i%tc.queues, tc.size, "").wait()
				}
				var readers []func(time.Time) int
				for i := range tc.groups * tc.queues {
					group := i / tc.queues
					readers = append(readers, func(end time.Time) int {
						return callers[group%len(callers)].pullUntil(end, fmt.Sprint("g", group), i%tc.queues, tc.messages)
					})
				}
				s.readOverThinLink(proxy, len(readers)*tc.messages*tc.size, readers)
			})
		})
	}
}

// The Java client closes its connection if a heartbeat is not answered in time, and all of its pulls then fail.
func TestABacklogOnAClientsThinLinkLeavesRoomForHeartbeats(t *testing.T) {
	const queues, messages, size, passes = 100, 32, 7000, 3
	inBothForms(t, "sync", func(s *stage, proxy *world.Machine) {
		s.addTopic("orders", "NORMAL", queues)
		c := s.classicCallerAt(proxy)
		for i := range queues * messages {
			c.send("orders", i%queues, size, "").wait()
		}
		proxy.Host.SetPath(s.clients, simnet.Path{RoundTrip: siteTrip, Rate: 5e6, Window: siteWindow})
		var pulls sync.WaitGroup
		var unread atomic.Int64
		unread.Store(queues * passes)
		for queue := range queues {
			pulls.Go(func() {
				for range passes {
					c.pullUntil(time.Now().Add(time.Minute), "readers", queue, messages)
					unread.Add(-1)
				}
			})
		}
		var longest time.Duration
		for unread.Load() > 0 {
			heartbeat := c.begin(34, nil, []byte(`{"clientID":"reader"}`)).wait()
			if longest = max(longest, heartbeat.ended.Sub(heartbeat.began)); heartbeat.answer.Code != 0 {
				s.t.Errorf("a heartbeat has failed: %s", heartbeat.answer.Remark)
			}
		}
		if pulls.Wait(); longest > requestTime/2 {
			s.t.Errorf("a heartbeat has waited for %v", longest)
		}
	})
}

// A reset has all positions of its consumer group checked again, also those in other topics. The reads need 6.4 s.
// The early reset comes before the proxy first asks whether they are still of use, and the late one while it asks.
func TestAReadOverAThinLinkOutlastsACheckOfItsPosition(t *testing.T) {
	const queues, size = 8, 4_000_000
	for name, after := range map[string]time.Duration{"early": time.Second / 2, "late": 4 * time.Second} {
		t.Run(name, func(t *testing.T) {
			inBothForms(t, "sync", func(s *stage, proxy *world.Machine) {
				s.addTopic("orders", "NORMAL", queues)
				s.addTopic("invoices", "NORMAL", 1)
				c := s.classicCallerAt(proxy)
				var readers []func(time.Time) int
				for queue := range queues {
					c.send("orders", queue, size, "").wait()
					readers = append(readers, func(end time.Time) int { return c.pullUntil(end, "readers", queue, 1) })
				}
				tables, err := s.cluster.Brokers()[0].Config()
				s.check(err)
				readers = append(readers, func(time.Time) int {
					time.Sleep(after)
					_, err := tables.Offsets().Reset(s.t.Context(), &config.ResetRequest{
						Group: "readers", Topic: "invoices", To: &configsyncv1.ResetRequest_Earliest{Earliest: true},
					})
					// Among brokers the slave is behind the full link. The reset is then in effect, but may not be confirmed.
					isSlave := slices.Contains(s.world.Groups[0].Nodes, proxy)
					if err != nil && (!isSlave || !errors.Is(err, config.ErrChangeNotConfirmed)) {
						s.t.Errorf("the reset has failed: %v", err)
					}
					return 0
				})
				s.readOverThinLink(proxy, queues*size, readers)
			})
		})
	}
}

func TestWhatCrossesAThinLinkReachesGRPCConsumers(t *testing.T) {
	const messages, size = 32, 250_000
	for layout, groups := range map[string]int{"sync": 12, "mutual": 4} {
		t.Run(layout, func(t *testing.T) {
			inBothForms(t, layout, func(s *stage, proxy *world.Machine) {
				s.addTopic("orders", "NORMAL", 4)
				var readers []func(time.Time) int
				for group := range groups {
					c := s.grpcCallerAt(proxy, "orders", fmt.Sprint("g", group))
					c.receive(0)
					readers = append(readers, func(end time.Time) (bytes int) {
						for bytes < messages*size && time.Now().Before(end) {
							bytes += size * len(c.receive(10*time.Second))
						}
						return bytes
					})
				}
				time.Sleep(10 * time.Second) // No wait is left at any broker group.
				producer := s.grpcCallerAt(proxy, "orders", "senders")
				for range messages {
					producer.sendBatch(1, size, nil)
				}
				s.readOverThinLink(proxy, groups*messages*size, readers)
			})
		})
	}
}

// The message needs 0.8 s on the link, and is sent so late that the consumer's wait ends meanwhile.
func TestAReadOverAThinLinkOutlastsTheWaitOfItsReceive(t *testing.T) {
	onStage(t, "mutual", world.Services, func(s *stage) {
		const size, wait = 4_000_000, 10 * time.Second
		proxy := s.world.Proxies[0]
		s.addTopic("orders", "NORMAL", 1)
		c := s.grpcCallerAt(proxy, "orders", "readers")
		producer := s.grpcCallerAt(s.world.Proxies[1], "orders", "senders")
		c.receive(0)
		time.Sleep(wait) // No wait is left at any broker group.
		time.AfterFunc(wait-600*time.Millisecond, func() { producer.sendBatch(1, size, nil) })
		s.readOverThinLink(proxy, size, []func(time.Time) int{func(time.Time) int { return size * len(c.receive(wait)) }})
	}, func(o *world.Options) { o.LargeMessages, o.AsyncFlush = true, true })
}

// The link is so full for a moment that the answers to the leases take 1.5 s. If the proxy gave those calls up, the
// messages would be hidden for 10 s.
func TestALateLeaseHidesNoMessage(t *testing.T) {
	onStage(t, "mutual", world.Services, func(s *stage) {
		proxy := s.world.Proxies[0]
		s.addTopic("orders", "NORMAL", 1)
		c := s.grpcCallerAt(proxy, "orders", "readers")
		producer := s.grpcCallerAt(s.world.Proxies[1], "orders", "senders")
		for range 4 { // The proxy learns the consumer group and its start at each broker group.
			producer.sendBatch(1, 100, nil)
			c.receive(0)
		}
		producer.sendBatch(1, 100, nil)
		s.moveApart(simnet.Path{RoundTrip: 1500 * time.Millisecond}, proxy)
		time.AfterFunc(time.Second, func() { s.moveApart(simnet.Path{}, proxy) })
		if got := len(c.receive(8 * time.Second)); got != 1 {
			s.t.Errorf("the receive has got %d messages, want 1", got)
		}
	})
}
