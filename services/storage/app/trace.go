package app

import (
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
	"github.com/tandemlog/tandem/services/storage/internal/replication/slavetrace"
)

// tracer returns the tracer of a part of the service, or nil if no spans are exported.
func (a *app) tracer(part string) trace.Tracer {
	if !a.cfg.Telemetry.Traced() {
		return nil
	}
	return a.env.TracerProvider.Tracer(scope + part)
}

// openArrivals prepares the spans of the messages that this node receives as a slave.
func (a *app) openArrivals() error {
	if tracer := a.tracer("store"); tracer != nil {
		connected := func() time.Time { return a.slave.Status().ConnectedAt }
		a.slaveTracer = slavetrace.New(tracer, a.cfg.BrokerID, a.cfg.FlushDiskType == syncFlush, connected)
	}
	return nil
}

// synced is called after each flush of the log.
func (a *app) synced(to int64) {
	if a.slaveTracer != nil {
		a.slaveTracer.Flushed(to)
	}
}

// observe is called with each record that is dispatched.
func (a *app) observe(offset int64, v *record.View) {
	a.dedup.ObserveDispatched(v)
	if a.slaveTracer != nil && offset < a.log.OwnFrom() {
		a.slaveTracer.TraceRecord(offset, v)
	}
}

// slaveSink returns the log as a slave appends to it.
func (a *app) slaveSink() replication.Sink {
	plain := sink{Log: a.log, sync: a.cfg.FlushDiskType == syncFlush}
	if a.slaveTracer == nil {
		return plain
	}
	return timedSink{plain, a.slaveTracer}
}

// timedSink records the times of a slave's appends.
type timedSink struct {
	sink
	arrivals *slavetrace.Tracer
}

// AppendRaw implements replication.Sink.
func (s timedSink) AppendRaw(offset int64, bodies [][]byte) (int, error) {
	end := offset
	for _, body := range bodies {
		end += int64(len(body))
	}
	s.arrivals.Received(offset, end)
	n, err := s.sink.AppendRaw(offset, bodies)
	s.arrivals.Written(offset + int64(n))
	return n, err
}
