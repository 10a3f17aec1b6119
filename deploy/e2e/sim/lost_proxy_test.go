package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
)

func TestACrashedMasterSoonLeavesAllRoutes(t *testing.T) {
	// A proxy polls the master once a second, and looks for doubtful reports twice a second.
	const bound, step = 1600 * time.Millisecond, 50 * time.Millisecond
	inZones(t, 1, world.Brokers, func(s *stage, _ *meter) {
		s.check(topicChange.make(s))
		for phase := time.Duration(0); phase < time.Second; phase += time.Second / 4 {
			master, _ := s.settle()
			time.Sleep(phase)
			isNamedBy := func(proxy *world.Machine) bool {
				return strings.HasPrefix(s.routeAt(proxy, "orders").address, master.IP().String()+":")
			}
			for _, proxy := range s.world.Proxies {
				if !isNamedBy(proxy) {
					s.t.Fatalf("%s does not name the master's node", proxy.Name)
				}
			}
			start, crashed := killNode(master), time.Now()
			for _, proxy := range without(s.world.Proxies, master) {
				for isNamedBy(proxy) && time.Since(crashed) < 3*bound {
					time.Sleep(step)
				}
			}
			if took := time.Since(crashed); took > bound {
				s.t.Errorf("routes have named the crashed master for %v", took)
			}
			start()
		}
	})
}

func TestARestartedProxyTakesNoClientWhileItsLookupsLast(t *testing.T) {
	onStage(t, "sync", world.Services, func(s *stage) {
		proxy := s.world.Proxies[0]
		s.addTopic("orders", "NORMAL", 1)
		s.world.SetLookupTime(6 * time.Second)
		killNode(proxy)()
		s.await("the proxy takes connections", func() bool {
			conn, err := s.clients.NewSockets().Dial(s.t.Context(), "tcp", proxyIPAddress(proxy))
			return err == nil && conn.Close() == nil
		})
		s.confirmedInOrder([]*pendingCall{s.classicCallerAt(proxy).send("orders", 0, 1, "")})
	}, func(o *world.Options) { o.Named = true })
}
