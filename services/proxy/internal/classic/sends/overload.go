package sends

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/datapath/admission"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
)

// An overloaded proxy first slows its clients: a connection is not read while the process is short of CPU, or while the
// sends under way hold their part of the memory. If clients go on sending regardless, their requests pile up until each
// answer comes too late. So a send that was held back for most of its time is refused, which costs little. Package
// admission decides on the sends for a broker group that does not keep up.

// maxBodyBudget bounds the bytes of large bodies in flight to a broker group. More would only wait in memory.
const maxBodyBudget = 32 << 20

// MaxDelay is how long a send with this timeout may be held back. The rest of its time is for storing it.
func MaxDelay(clientTimeout time.Duration) time.Duration { return clientTimeout * 3 / 5 }

func (s *Service) maxSendDelay() time.Duration { return MaxDelay(s.opts.ClientSendTimeout) }

// admitSend admits or refuses a send whose body, of that size, is still unread. It may wait for memory. A send whose
// client would not learn of a refusal is only slowed, also by its quota.
func (c *Conn) admitSend(r *sendRequest, size int) error {
	s := c.service
	if r.waitsForQuota() {
		c.awaitQuotaUnread(r, size)
	}
	born, _ := strconv.ParseInt(r.Field(r.sendFieldNames().bornTime), 10, 64) // parseSend reports a malformed field.
	now := time.Now()
	giveUpAt := now.Add(s.maxSendDelay() - c.reader.EstimateDelay(born, now))
	if r.MayBeOneWay() {
		giveUpAt = now.Add(transport.StallTimeout / 2)
	}
	b, admitted := s.busyBroker(r), giveUpAt.After(now)
	if admitted && b != nil {
		admitted = c.awaitAdmission(b, r, size, giveUpAt)
	}
	if admitted && size > overload.LargeBody {
		b = r.brokerOfSend()
		admitted = c.awaitBodyTurn(b, r, size, giveUpAt)
	}
	switch {
	case admitted || r.MayBeOneWay():
		return nil
	case b != nil && (size > overload.LargeBody || b.Appender.Admission.IsCongested()):
		return b.RefuseSend(produce.WorkOf(size))
	}
	s.env.Core.Limits.Reach(overload.LimitProcessor)
	return grpcx.ErrOverloaded
}

// judge asks a broker group's admission about a send.
func (c *Conn) judge(b *brokers.Broker, r *sendRequest, size int, lacksMemory bool) admission.Verdict {
	deadlines := &c.service.sendDeadlines
	left := deadlines.clientTimeout - deadlines.margin()
	if r.MayBeOneWay() { // It waits in its socket, and so has all its time when it is let in.
		left /= 2
	} else {
		left -= c.reader.Delay()
	}
	return b.Appender.Admission.Judge(admission.Request{
		Sender: c, Work: produce.WorkOf(size), TimeLeft: left, LacksMemory: lacksMemory,
	})
}

// awaitAdmission reports whether a send may go to a busy broker group. While the sends under way hold their part of the
// memory, the rest of a burst waits in the socket.
func (c *Conn) awaitAdmission(b *brokers.Broker, r *sendRequest, size int, giveUpAt time.Time) bool {
	s := c.service
	for {
		switch verdict := c.judge(b, r, size, c.SendsLackMemory(size)); {
		case verdict == admission.Admit:
			return true
		case r.MayBeOneWay():
		case verdict == admission.Refuse:
			return false
		case c.BrokerOfPort == nil && len(s.brokers) > 1: // A wait would hold up the sends to other broker groups.
			return true
		}
		began := time.Now()
		if !giveUpAt.After(began) {
			return false
		}
		c.reader.PrepareToHold()
		// Sends that wait for a master, or for a disk that hangs, must not keep the connection's other requests unread.
		if b.Down() || !b.Appender.Admission.AwaitRoom(giveUpAt, s.maxSendDelay()*2/3, s.env.Transport.Stopping()) {
			return true
		}
		c.reader.AddDelay(time.Since(began))
	}
}

// awaitBodyTurn reports whether a large body has got its turn in time.
func (c *Conn) awaitBodyTurn(b *brokers.Broker, r *sendRequest, size int, giveUpAt time.Time) bool {
	c.reader.Flush()
	bodies := c.service.largeBodies[b.Index]
	if r.bodyTurn = bodies.TryTurn(int64(size)); r.bodyTurn != nil {
		return true
	}
	if !r.MayBeOneWay() && c.judge(b, r, size, true) == admission.Refuse {
		return false
	}
	c.reader.PrepareToHold()
	began := time.Now()
	b.Appender.Admission.HeldBack()
	r.bodyTurn = bodies.AwaitTurn(context.Background(), int64(size), giveUpAt)
	b.Appender.Admission.HeldBack()
	c.reader.AddDelay(time.Since(began))
	return r.bodyTurn != nil
}

var overloadedAnswer = wire.Answer{
	Code: ErrorCode(nil, grpcx.ErrOverloaded), Remark: requests.RemarkOf(grpcx.ErrOverloaded),
}

var overloadedHeader = frame.NewTemplate(frame.Command{
	Code: int32(overloadedAnswer.Code), Remark: overloadedAnswer.Remark, Flag: frame.FlagResponse,
	Language: frame.Java, Version: remoting.Version, List: wire.SendAnswerFields,
})

// refuseOverloaded answers a send that admitSend has refused, and reports whether the caller must start the write. It
// has to cost far less than a stored send, or the refusals of an overload would starve the admitted sends of CPU.
func (x *pendingSend) refuseOverloaded() (mustWrite bool) {
	x.startSpan(context.Background())
	x.endSpan(overloadedAnswer, x.Refusal)
	x.RecordEarlyRefusal(overloadedAnswer.Code)
	mustWrite = x.conn.QueueEncoded(transport.HeaderRoom, func(to []byte) []byte {
		return overloadedHeader.Append(to, x.Encoding, x.Opaque, 0)
	})
	x.Finish()
	x.recycle()
	return mustWrite
}

func isBusy(b *brokers.Broker) bool { return b.Appender.Admission.IsBusy() }

// busyBroker returns the broker group of a send if many sends to that group are under way, else nil.
func (s *Service) busyBroker(r *sendRequest) *brokers.Broker {
	if !slices.ContainsFunc(s.brokers, isBusy) {
		return nil
	}
	b := r.Broker()
	known := r.Err == nil
	r.Err = nil // parseSend finds the error again.
	if !known || !isBusy(b) {
		return nil
	}
	return b
}

// brokerOfSend returns the broker group of a send, or the first one if the send is going to fail for naming none.
func (r *sendRequest) brokerOfSend() *brokers.Broker {
	b := r.Broker()
	r.Err = nil // parseSend finds the error again.
	return b
}

// bodyBudgetSize divides half of the memory of requests among the broker groups. A larger body takes a whole budget.
func (s *Service) bodyBudgetSize() int64 {
	return min(maxBodyBudget, s.env.Transport.Options().MaxMemory/int64(max(4, 2*len(s.brokers))))
}
