package requests

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/usage"
)

// Request is a frame from a client. Its methods that read a field record the first error in Err.
type Request struct {
	transport.Frame
	Conn      *Conn
	Type      *Type
	Err       error
	StartedAt time.Time
	// Ticket is the request's place among others that must keep their order, or nil. Finish ends it.
	Ticket interface{ End() }

	Caller           access.Caller
	Counter          *usage.Counter // of the caller; Authorize sets both
	AuditedResources []string       // the resources that the audit log names for a change

	accessDenied  bool
	reservedBytes int // what ReserveMemory has taken from the memory budget
}

// Traits returns what the transport needs to know of the request.
func (r *Request) Traits() transport.Traits {
	return transport.Traits{
		IsSend: wire.IsSend(r.Code), MayBeOneWay: r.MayBeOneWay(),
		IsAlwaysServed: r.Type.RunsOnReader, IsFromProducer: r.Type.IsFromProducer,
	}
}

// Respond is Conclude, QueueAnswer and Finish. It reports whether the caller must start the write.
func (r *Request) Respond(a wire.Answer, err error) (mustWrite bool) {
	defer r.Finish()
	return r.QueueAnswer(r.Conclude(a, err))
}

// Conclude measures and logs the outcome of a request, and returns its answer.
func (r *Request) Conclude(a wire.Answer, err error) wire.Answer {
	switch {
	case err == nil:
	case errors.Is(r.Refusal, transport.ErrGoAway):
		a = wire.Answer{Code: wire.GoAway, Remark: RemarkOf(err)}
	default:
		a = r.Type.errorAnswer(r, err)
	}
	r.countRefusal(a, err)
	e, outcome := r.Conn.Env, core.Outcome{Method: r.Type.Name, Code: a.Code.String()}
	e.Core.Measure(context.Background(), outcome, time.Since(r.StartedAt))
	if err != nil && !e.Transport.IsStopping() && !errors.Is(err, wire.ErrNotLogged) {
		e.logThrottled(outcome, r.Conn.RemoteAddrText, err, logLevelOf(err))
	}
	return a
}

// countRefusal adds a denied request, or a send that is not confirmed, to its client's usage.
func (r *Request) countRefusal(a wire.Answer, err error) {
	switch {
	case r.accessDenied:
		r.Counter.Refused(usage.Denied)
	case wire.IsSend(r.Code) && (err != nil || a.Code != wire.Success):
		cmp.Or(r.Counter, r.Conn.Usage.LastCounter()).Refused(usage.RefusalOf(err))
	}
}

// QueueAnswer queues the answer, if the client gets one, and reports whether the caller must start the write.
func (r *Request) QueueAnswer(a wire.Answer) (mustWrite bool) {
	if r.OneWay() || a.Code == wire.NoAnswer {
		return false
	}
	header := &frame.Command{
		Encoding: r.Encoding, Code: int32(a.Code), Opaque: r.Opaque, Flag: frame.FlagResponse,
		Remark: a.Remark, Fields: a.Fields,
	}
	if wire.IsSend(r.Code) || r.Code == wire.ReplyWithLongNames || r.Code == wire.ReplyWithShortNames {
		header.List = wire.SendAnswerFields
	}
	return r.Conn.QueueFrame(header, a.Body)
}

// Finish ends a request whose answer is queued, and gives back its memory.
func (r *Request) Finish() {
	if r.Ticket != nil {
		r.Ticket.End()
	}
	r.ReleaseReservedMemory()
	r.Conn.FinishRequest(&r.Frame)
}

// ReserveMemory takes bytes from the memory budget until the request is answered.
func (r *Request) ReserveMemory(size int) error {
	if !r.Conn.TryChargeMemory(size) {
		return transport.ErrBusy
	}
	r.reservedBytes += size
	return nil
}

// ReleaseReservedMemory undoes all calls of ReserveMemory.
func (r *Request) ReleaseReservedMemory() {
	if r.reservedBytes > 0 {
		r.Conn.ChargeMemory(-r.reservedBytes)
		r.reservedBytes = 0
	}
}

// Disconnected returns a channel that is closed when the request's connection has ended.
func (r *Request) Disconnected() <-chan struct{} { return r.Conn.Closed() }

// FromGoClient reports whether the request comes from the Go client, which mistakes some errors for results.
func (r *Request) FromGoClient() bool { return r.Language == frame.Go }

// OmitsOneWayFlag reports whether the client is one that does not mark its one-way requests: Go's, or the C++ library.
func (r *Request) OmitsOneWayFlag() bool { return r.FromGoClient() || r.Language == frame.CPP }

// MayBeOneWay reports whether the client may not learn of a failure.
func (r *Request) MayBeOneWay() bool { return r.OneWay() || r.OmitsOneWayFlag() && wire.IsSend(r.Code) }

// BrokerAddress returns the host:port at which the request's client reaches a broker group.
func (r *Request) BrokerAddress(b *brokers.Broker) string { return b.Address(r.Conn.LocalAddr) }

// LocalPort returns the port to which the request's client has connected.
func (r *Request) LocalPort() uint16 { return r.Conn.LocalAddr.Port() }

// EncodeRecords returns stored records as the request's client gets them.
func (r *Request) EncodeRecords(b *brokers.Broker, records ...*record.View) []byte {
	e := r.Conn.NewRecordEncoder(b)
	return e.EncodeRecords(records...)
}
