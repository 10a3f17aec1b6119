package sends

import (
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/datapath/admission"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/classictest"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/clients"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

const testFloor = 512 << 10

func overloadServer() *Service {
	const clientTimeout = 3 * time.Second
	var routed []*route.Broker
	for _, name := range []string{"a", "b"} {
		appender := &produce.Appender{Admission: admission.NewQueue(testFloor, time.Second)}
		routed = append(routed, &route.Broker{Name: name, Appender: appender})
	}
	o := transport.Options{MaxMemory: 192 << 20, MaxReadDelay: MaxDelay(clientTimeout)}
	env := classictest.NewEnvWith(o, brokers.Options{}, routed...)
	return New(Options{ClientSendTimeout: clientTimeout}, env, clients.New(env))
}

func newTestConn(s *Service, c *requests.Conn) *Conn {
	return s.NewConn(s.clients.NewConn(c), c.NewReader(), nil)
}

func connAtPortOf(s *Service, b *brokers.Broker) *Conn {
	return newTestConn(s, classictest.NewConn(s.env, b))
}

// largeSend returns a send for a broker group on a new connection, after its wait for the byte budget.
func largeSend(s *Service, group string, size int) (*sendRequest, error) {
	r := sendBornAt(connAtPortOf(s, nil), time.Now(), 0)
	r.Fields["n"] = group
	return r, r.conn.admitSend(r, size)
}

func sendBornAt(c *Conn, born time.Time, flag int32) *sendRequest {
	return &sendRequest{conn: c, Request: *classictest.NewRequest(c.Conn, frame.Command{
		Code: wire.SendWithShortNames, Flag: flag, Fields: map[string]string{"g": wire.Itoa(born.UnixMilli())},
	})}
}

func TestTheRefusalOfAnOverloadHasFields(t *testing.T) {
	for _, encoding := range []frame.Encoding{frame.JSON, frame.Binary} {
		a, err := frame.Parse(encoding, overloadedHeader.Append(nil, encoding, 1, 0)[frame.PrefixSize:])
		if err != nil || a.Field(wire.PropRegion) != "DefaultRegion" || a.Field("TRACE_ON") != "true" {
			t.Errorf("%+v, %v", a, err)
		}
	}
}

func TestOnlyASendThatTheProxyHasHeldBackForLongIsRefused(t *testing.T) {
	const long = 2 * time.Second
	for name, c := range map[string]struct {
		heldBack, age time.Duration
		flag          int32
		want          error
	}{
		"it has waited in a backlog":     {long, long, 0, grpcx.ErrOverloaded},
		"it has waited a little":         {time.Second, time.Second, 0, nil},
		"its client keeps up":            {time.Hour, 0, 0, nil},
		"its client's clock has jumped":  {0, time.Hour, 0, nil},
		"its client would not know that": {long, long, frame.FlagOneWay, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			conn, clientTime := connAtPortOf(overloadServer(), nil), time.Now().Add(-time.Minute)
			first := conn.admitSend(sendBornAt(conn, clientTime, 0), 1)
			conn.reader.AddDelay(c.heldBack)
			err := conn.admitSend(sendBornAt(conn, clientTime.Add(-c.age), c.flag), 1)
			if reported := conn.Env.Core.Limits.Report() != nil; first != nil || !errors.Is(err, c.want) ||
				reported != (c.want != nil) {
				t.Errorf("%s: %v, then %v; reported: %v", name, first, err, reported)
			}
		})
	}
}

func TestLargeBodiesWaitForTheByteBudget(t *testing.T) {
	const senders, size = 64, 4 << 20
	const atOnce = maxBodyBudget / size
	for storing, want := range map[time.Duration]int{
		100 * time.Millisecond: senders, 700 * time.Millisecond: 3 * atOnce,
	} {
		synctest.Test(t, func(t *testing.T) {
			s, admitted := overloadServer(), make(chan time.Time, senders)
			var all sync.WaitGroup
			for range senders {
				all.Go(func() {
					if r, err := largeSend(s, "a", size); err == nil {
						admitted <- time.Now()
						r.bodyTurn.BodyArrived()
						<-time.After(storing)
						r.bodyTurn.End()
					}
				})
			}
			all.Wait()
			if len(admitted) != want {
				t.Errorf("with %v for each, %d sends were admitted, want %d", storing, len(admitted), want)
			}
			close(admitted)
			together := map[time.Time]int{}
			for at := range admitted {
				if together[at]++; together[at] > atOnce {
					t.Fatalf("more than %d bodies were read at a time", atOnce)
				}
			}
		})
	}
}

func TestLargeBodiesForASlowBrokerGroupDelayNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := overloadServer(), time.Now()
		for _, group := range []string{"a", "b"} {
			r, err := largeSend(s, group, maxBodyBudget)
			if err != nil || time.Since(began) > 0 {
				t.Errorf("the send for %s: %v after %v", group, err, time.Since(began))
			}
			defer r.bodyTurn.End()
		}
	})
}

// A connection whose sends hold its memory is read again when some have ended, and at once where a wait could harm.
func TestABurstWaitsInItsSocketWhileTheSendsHoldTheMemory(t *testing.T) {
	const ends, standstill = 100 * time.Millisecond, 1200 * time.Millisecond
	for name, c := range map[string]struct {
		ownPort, progress bool
		holds             int64
		want              time.Duration
	}{
		"it has memory left":          {true, true, 1 << 20, 0},
		"the sends end":               {true, true, 47 << 20, ends},
		"the storage stands still":    {true, false, 47 << 20, standstill},
		"it has other broker groups":  {false, true, 47 << 20, 0},
		"all sends hold half of them": {true, true, -97 << 20, ends},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, began := overloadServer(), time.Now()
			b, sender := s.brokers[0], connAtPortOf(s, nil)
			if c.ownPort {
				sender = connAtPortOf(s, b)
			}
			r := sendBornAt(sender, time.Now(), 0)
			r.Fields["n"] = "a"
			holder, bytes := sender, int(c.holds)
			if bytes < 0 {
				holder, bytes = connAtPortOf(s, b), -bytes
			}
			holder.ChargeMemory(bytes)
			queue := b.Appender.Admission
			first, _ := queue.Enter(sender, 2*testFloor), queue.Enter(sender, 2*testFloor)
			if c.progress {
				defer time.AfterFunc(ends, func() {
					holder.TryChargeMemory(-bytes / 2)
					queue.Leave(first, admission.Done)
				}).Stop()
			}
			if err := sender.admitSend(r, 1); err != nil || time.Since(began) != c.want {
				t.Errorf("%s: %v after %v", name, err, time.Since(began))
			}
		})
	}
}

func TestRefusalsEndWhenTheProxyWaitsForItsClient(t *testing.T) {
	const interval, frames = 25 * time.Millisecond, 10 // No single wait is long enough to end the backlog.
	synctest.Test(t, func(t *testing.T) {
		s := overloadServer()
		own, peer := net.Pipe()
		c := newTestConn(s, s.env.NewConn(own, nil))
		c.reader.AddDelay(s.maxSendDelay() + 4*interval)
		go func() {
			defer peer.Close()
			for range frames {
				<-time.After(interval)
				peer.Write(frame.Append(nil, new(frame.Command), 0))
			}
		}()
		var refusals []error
		c.reader.Run(func() error {
			_, err := c.reader.ReadHeader(frame.Parse)
			refusals = append(refusals, c.admitSend(sendBornAt(c, time.UnixMilli(0), 0), 1)) // it has no time of birth
			return err
		}, func() {})
		if len(refusals) != frames || refusals[0] == nil || refusals[frames-1] != nil {
			t.Errorf("the refusals of a client without a backlog are %v", refusals)
		}
	})
}
