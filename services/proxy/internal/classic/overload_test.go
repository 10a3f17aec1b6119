package classic

import (
	"bufio"
	"errors"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

func overloadServer() *Server {
	o := Options{MaxMemory: 192 << 20, ClientSendTimeout: 3 * time.Second}
	s := &Server{opts: o, core: &core.Core{}}
	for _, name := range []string{"a", "b"} {
		s.brokers = append(s.brokers, &Broker{server: s, Broker: &route.Broker{Name: name}})
	}
	s.initSendLimits()
	return s
}

// largeSend returns a send for a broker group on a new connection, after its wait for the byte budget.
func largeSend(s *Server, group string, size int) (*Request, error) {
	r := sendBornAt(time.Now(), 0)
	r.conn, r.Fields["n"] = &conn{server: s, sendBacklog: newSendBacklog()}, group
	return r, r.conn.admitSend(r, size)
}

func sendBornAt(born time.Time, flag int32) *Request {
	return &Request{Command: &frame.Command{
		Code: sendWithShortNames, Flag: flag, Fields: map[string]string{"g": itoa(born.UnixMilli())},
	}}
}

func TestTheRefusalOfAnOverloadHasFields(t *testing.T) {
	for _, encoding := range []frame.Encoding{frame.JSON, frame.Binary} {
		a, err := frame.Parse(encoding, overloadedHeader.Append(nil, encoding, 1, 0)[frame.PrefixSize:])
		if err != nil || a.Field(propRegion) != region || a.Field("TRACE_ON") != "true" {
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
		testkit.Bubble(t, func(t *testing.T) {
			conn, clientTime :=
				&conn{server: overloadServer(), sendBacklog: newSendBacklog()}, time.Now().Add(-time.Minute)
			first := conn.admitSend(sendBornAt(clientTime, 0), 1)
			conn.sendBacklog.readDelay = c.heldBack
			err := conn.admitSend(sendBornAt(clientTime.Add(-c.age), c.flag), 1)
			if reported := conn.server.core.Limits.Report() != nil; first != nil || !errors.Is(err, c.want) ||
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
		testkit.Bubble(t, func(t *testing.T) {
			s, admitted := overloadServer(), make(chan time.Time, senders)
			for range senders {
				go func() {
					if r, err := largeSend(s, "a", size); err == nil {
						admitted <- time.Now()
						r.bodyReservation.bodyArrived()
						<-time.After(storing)
						r.bodyReservation.release()
					}
				}()
			}
			<-time.After(time.Minute)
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
	testkit.Bubble(t, func(t *testing.T) {
		s, began := overloadServer(), time.Now()
		for _, group := range []string{"a", "b"} {
			r, err := largeSend(s, group, maxBodyBudget)
			if err != nil || time.Since(began) > 0 {
				t.Errorf("the send for %s: %v after %v", group, err, time.Since(began))
			}
			defer r.bodyReservation.release()
		}
	})
}

func TestSendsAreRefusedWhileManyWaitLongForTheirStorage(t *testing.T) {
	for name, c := range map[string]struct {
		length     int64
		took       time.Duration
		othersPass bool // other sends are stored meanwhile
		stored     bool
		since      time.Duration
		want       error
	}{
		"many and slow":           {2 * minInFlightLimit, time.Second, true, true, 0, grpcx.ErrOverloaded},
		"many and fast":           {2 * minInFlightLimit, time.Millisecond, true, true, 0, nil},
		"few and slow":            {minInFlightLimit, time.Second, true, true, 0, nil},
		"without a master":        {2 * minInFlightLimit, time.Second, true, false, 0, nil},
		"after a failover":        {2 * minInFlightLimit, time.Second, false, true, 0, nil},
		"a burst after idle time": {2 * minInFlightLimit, time.Second, true, true, time.Minute, nil},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			s, r := overloadServer(), sendBornAt(time.Now(), 0)
			b := s.brokers[0]
			r.conn, r.Fields["n"] = &conn{server: s, sendBacklog: newSendBacklog()}, "a" // This connection joins no wait queue.
			began := time.Now()
			for range 10 {
				if c.othersPass {
					b.recordSendEnd(time.Now(), true)
				}
				<-time.After(c.took / 10)
			}
			b.inFlightSends.count.Store(c.length)
			b.recordSendEnd(began, c.stored)
			b.recordSendEnd(began, c.stored)
			<-time.After(c.since)
			if err := r.conn.admitSend(r, 1); !errors.Is(err, c.want) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestSendsThatPileUpLeaveMemoryToPulls(t *testing.T) {
	const fitting = 4 * minInFlightLimit
	b := &Broker{server: &Server{opts: Options{ClientSendTimeout: time.Hour, MaxMemory: fitting * requestCost}}}
	b.inFlightSends.lastStoredAt.Store(time.Now().UnixNano())
	for length, want := range map[int64]bool{fitting / 2: false, fitting/2 + 1: true} {
		if b.inFlightSends.count.Store(length); b.hasTooManySends() != want {
			t.Errorf("with %d sends the queue is full: %v", length, !want)
		}
	}
}

// steadyClient writes one byte at each interval.
type steadyClient struct{ interval time.Duration }

func (c steadyClient) Read([]byte) (int, error) {
	<-time.After(c.interval)
	return 1, nil
}

func TestRefusalsEndWhenTheProxyWaitsForItsClient(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c := &conn{server: overloadServer(), sendBacklog: newSendBacklog()}
		c.sendBacklog.readDelay = c.server.maxSendDelay() + 2*idleThreshold
		in := bufio.NewReader(steadyClient{idleThreshold / 2})
		var err error
		for range 10 {
			testkit.Must(t, c.awaitFrame(in))
			in.Discard(1)
			err = c.admitSend(sendBornAt(time.UnixMilli(0), 0), 1) // it has no time of birth
		}
		if err != nil {
			t.Errorf("a client without a backlog is still refused: %v", err)
		}
	})
}

func TestAClockThatHasFallenBehindIsNoBacklog(t *testing.T) {
	b, now := newSendBacklog(), time.Unix(1e9, 0)
	b.estimateSendDelay(now.UnixMilli(), now)
	behind := now.Add(-time.Minute).UnixMilli()
	b.estimateSendDelay(behind, now)
	b.readDelay = time.Hour
	if age := b.estimateSendDelay(behind, now); age != 0 {
		t.Errorf("a send that has come at once has waited for %v", age)
	}
}
