package serve

import (
	"context"
	"strconv"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// reasonTooMany is why a connection was not taken.
const reasonTooMany = "TOO_MANY"

// metrics are the instruments of this package.
type metrics struct {
	requests, answers, closes metric.Int64Counter
}

func newMetrics(m metric.Meter, s *Server) (*metrics, error) {
	const prefix = "tandem.configsync.remoting."
	set := instrument.New(m)
	set.Gauge(prefix+"connections", "{connection}", "Open connections of RocketMQ's slaves",
		func() int64 { return int64(s.Connections()) })
	return &metrics{
		requests: set.Counter(prefix+"requests", "{frame}",
			"Frames of RocketMQ's slaves, by request code; other: one that is not answered"),
		answers: set.Counter(prefix+"answers", "{frame}", "Answers, by request code and answer code"),
		closes:  set.Counter(prefix+"closed", "{connection}", "Connections that were closed, by reason"),
	}, set.Err()
}

// codeOf returns the request code as a metric's attribute. Unknown codes share one value.
func codeOf(c *frame.Command) attribute.KeyValue {
	name := "other"
	if _, ok := kindOf(c.Code); ok || c.Code == remoting.GetAllMessageRequestMode || c.Code == remoting.ExchangeBrokerHAInfo {
		name = strconv.Itoa(int(c.Code))
	}
	if c.Response() {
		name = "response"
	}
	return attribute.String("code", name)
}

func (m *metrics) countRequest(req *frame.Command) {
	m.requests.Add(context.Background(), 1, metric.WithAttributes(codeOf(req)))
}

func (m *metrics) countAnswer(req, resp *frame.Command) {
	m.answers.Add(context.Background(), 1, metric.WithAttributes(codeOf(req), attribute.Int("result", int(resp.Code))))
}

func (m *metrics) countClose(reason string) {
	m.closes.Add(context.Background(), 1, metric.WithAttributes(attribute.String("reason", reason)))
}
