package sim

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// classicRoute is what a classic client takes from the route of a topic in one broker group.
type classicRoute struct {
	address  string
	writable int
}

// classicCall makes a call of the classic protocol, and returns the header and body of the next frame; nil: none came.
func classicCall(conn net.Conn, code int, fields, body string) (header, answer []byte) {
	header = fmt.Appendf(nil, `{"code":%d,"language":"JAVA","version":479,"opaque":1,"extFields":{%s}}`, code, fields)
	request := binary.BigEndian.AppendUint32(nil, uint32(4+len(header)+len(body)))
	request = slices.Concat(binary.BigEndian.AppendUint32(request, uint32(len(header))), header, []byte(body))
	var lengths [2]uint32
	if _, err := conn.Write(request); err != nil || binary.Read(conn, binary.BigEndian, &lengths) != nil {
		return nil, nil
	}
	rest := make([]byte, lengths[0]-4)
	if _, err := io.ReadFull(conn, rest); err != nil {
		return nil, nil
	}
	return rest[:lengths[1]], rest[lengths[1]:]
}

// routeAt asks a proxy as a name server. It returns the zero value if that gives no route.
func (s *stage) routeAt(proxy *world.Machine, topic string) (r classicRoute) {
	conn, err := s.clients.NewSockets().Dial(s.t.Context(), "tcp", proxy.Address(world.ProxyPort))
	if err != nil {
		return r
	}
	defer conn.Close()
	_, body := classicCall(conn, 105, `"topic":"`+topic+`"`, "")
	var route struct {
		BrokerDatas []struct{ BrokerAddrs map[string]string }
		QueueDatas  []struct{ Perm, WriteQueueNums int }
	}
	if json.Unmarshal(body, &route) != nil {
		return r
	}
	if r.address = route.BrokerDatas[0].BrokerAddrs["0"]; route.QueueDatas[0].Perm&2 != 0 {
		r.writable = route.QueueDatas[0].WriteQueueNums
	}
	return r
}

// ready asks the gRPC health of a proxy, on a new connection.
func (s *stage) ready(proxy *world.Machine) bool {
	dialer, err := grpcx.NewDialer(grpcx.ClientOptions{Network: network.New(s.clients.NewSockets())})
	s.check(err)
	conn, err := dialer.Dial(proxy.Address(world.ProxyPort))
	s.check(err)
	defer conn.Close()
	resp, _ := healthpb.NewHealthClient(conn).Check(s.t.Context(), &healthpb.HealthCheckRequest{})
	return resp.GetStatus() == healthpb.HealthCheckResponse_SERVING
}

func (s *stage) namesItself(proxy *world.Machine) bool {
	return s.routeAt(proxy, "orders").address == proxy.Address(world.ProxyPort)
}

func TestAProxyThatCannotReachAServingMasterLeaves(t *testing.T) {
	for _, tc := range []struct {
		layout string
		form   world.Form
	}{{"witness", world.Brokers}, {"3", world.Brokers}, {"mutual", world.Brokers}, {"sync", world.Services}} {
		if testing.Short() && tc.layout != "witness" {
			continue
		}
		t.Run(tc.layout, func(t *testing.T) {
			onStage(t, tc.layout, tc.form, func(s *stage) {
				s.check(topicChange.make(s))
				proxy, from := s.slaves[0], []*world.Machine{s.master}
				if tc.form == world.Services {
					proxy, from = s.world.Proxies[0], s.world.Groups[0].Nodes
				}
				time.Sleep(3 * time.Second)
				before := s.routeAt(proxy, "orders").address
				var heals []func()
				for _, m := range from {
					heals = append(heals, cutBothWays(proxy)(m.Host))
				}
				s.await("the proxy is not ready", func() bool { return !s.ready(proxy) })
				own, _, _ := net.SplitHostPort(proxy.Address(world.ProxyPort))
				if got := s.routeAt(proxy, "orders").address; strings.HasPrefix(got, own+":") {
					t.Errorf("the route still names %s", got)
				}
				for _, other := range s.world.Proxies {
					if other != proxy && !s.ready(other) {
						t.Errorf("the proxy of %s has left too", other.Name)
					}
				}
				inTurn(heals...)()
				s.await("the proxy is back", func() bool {
					return s.ready(proxy) && s.routeAt(proxy, "orders").address == before
				})
			})
		})
	}
}

func TestAProxyStaysWhileNoMasterServes(t *testing.T) {
	onStage(t, "witness", world.Brokers, func(s *stage) {
		s.check(topicChange.make(s))
		time.Sleep(time.Second)
		slave := s.stop(s.slaves[0].Services[0])
		time.Sleep(time.Second)
		s.master.Services[0].Kill()
		slave()
		s.await("the slave stands in", func() bool { return s.ready(s.slaves[0]) })
		for range 15 {
			if time.Sleep(time.Second); !s.ready(s.slaves[0]) || !s.namesItself(s.slaves[0]) {
				t.Fatal("the proxy has left")
			}
		}
	})
}

func TestASlaveThatWasAwayShortensNoOrderedRoute(t *testing.T) {
	for _, form := range world.Forms() {
		t.Run(string(form), func(t *testing.T) {
			onStage(t, "async", form, func(s *stage) {
				topic := newTopic("orders")
				topic.Order = true
				_, err := s.tables.Topics().Create(s.t.Context(), topic, nil)
				s.check(err)
				time.Sleep(time.Second)
				last := func(m *world.Machine) *world.Service { return m.Services[len(m.Services)-1] }
				slave := s.stop(last(s.slaves[0]))
				topic.ReadQueues, topic.WriteQueues = 8, 8
				_, err = s.tables.Topics().Update(s.t.Context(), topic, nil, false, config.Condition{})
				s.check(err)
				// The broker's proxy starts with the slave. A separate one has seen the new queues.
				proxy, meanwhile := s.slaves[0], 0
				if form == world.Services {
					proxy = s.world.Proxies[0]
					meanwhile = s.routeAt(proxy, "orders").writable
				}
				s.master.Services[0].Kill()
				last(s.master).Kill()
				slave()
				time.Sleep(5 * time.Second)
				for range 2 {
					if r := s.routeAt(proxy, "orders"); r.address == "" || r.writable != meanwhile {
						t.Errorf("the route is %+v, want %d writable queues", r, meanwhile)
					}
				}
			})
		})
	}
}

func TestAProxyStaysIfTheOthersMayBeLost(t *testing.T) {
	for layout, lose := range map[string]func(*world.Machine){
		"3":    func(m *world.Machine) { m.Services[0].Kill() },
		"sync": func(m *world.Machine) { m.PowerOff(memfs.OnlySynced) },
		"witness": func(m *world.Machine) {
			m.PowerOff(memfs.OnlySynced)
			if m.Name == "w" {
				time.Sleep(30 * time.Second) // so the master is lost by another fault
			}
		},
	} {
		t.Run(layout, func(t *testing.T) {
			onStage(t, layout, world.Brokers, func(s *stage) {
				s.check(topicChange.make(s))
				time.Sleep(6 * time.Second)
				for _, m := range slices.Backward(s.world.Machines) {
					if m != s.slaves[0] {
						lose(m)
					}
				}
				for second := range 30 { // Routes name the master's proxy for the first 20 s of its silence.
					time.Sleep(time.Second)
					if itself := s.namesItself(s.slaves[0]); !s.ready(s.slaves[0]) || second > 21 && !itself {
						t.Fatal("the proxy has left")
					}
				}
			})
		})
	}
}

func TestAClassicGroupThatAStandInDoesNotKnowWaitsForItsStart(t *testing.T) {
	onStage(t, "async", world.Brokers, func(s *stage) {
		s.check(topicChange.make(s))
		time.Sleep(time.Second)
		slave := s.stop(s.slaves[0].Services[0])
		s.master.Services[0].Kill()
		slave()
		s.await("the slave stands in", func() bool { return s.ready(s.slaves[0]) })
		for from, want := range map[string]string{"LAST": "does not know where", "FIRST": `"offset":"0"`} {
			conn, err := s.clients.NewSockets().Dial(s.t.Context(), "tcp", s.slaves[0].Address(world.ProxyPort))
			s.check(err)
			defer conn.Close()
			classicCall(conn, 34, "", fmt.Sprintf(`{"clientID":"c","consumerDataSet":[{"groupName":%q,`+
				`"consumeFromWhere":"CONSUME_FROM_%[1]s_OFFSET","subscriptionDataSet":[{"topic":"orders"}]}]}`, from))
			s.await("the answer to "+from+" has "+want, func() bool {
				header, _ := classicCall(conn, 14, `"consumerGroup":"`+from+`","topic":"orders","queueId":"0"`, "")
				return strings.Contains(string(header), want)
			})
		}
	})
}

func TestAFirstRouteIsGivenWhileTheMasterIsSilent(t *testing.T) {
	onStage(t, "3", world.Brokers, func(s *stage) {
		topics := strings.Fields("a b c")
		for _, name := range topics {
			_, err := s.tables.Topics().Create(s.t.Context(), newTopic(name), nil)
			s.check(err)
		}
		time.Sleep(6 * time.Second)
		s.master.PowerOff(memfs.OnlySynced)
		s.slaves[0].PowerOff(memfs.OnlySynced)
		for _, name := range topics {
			if time.Sleep(time.Second / 2); s.routeAt(s.slaves[1], name).address == "" {
				t.Errorf("the topic %s has no route", name)
			}
		}
	})
}
