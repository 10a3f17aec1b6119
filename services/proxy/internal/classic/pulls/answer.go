package pulls

import (
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// largeBody is the size in bytes from which a write of its own costs less than a copy.
const largeBody = 16 << 10

func (p *pull) buildAnswer(cursor *cursor, c wire.Code, body []byte) wire.Answer {
	if c == wire.PullOffsetMoved && cursor.rebalanceDue.CompareAndSwap(false, true) {
		time.AfterFunc(queueDropDelay, func() {
			cursor.rebalanceDue.Store(false)
			cursor.conn.groups.NotifyRebalance(cursor.group)
		})
	}
	return wire.Answer{Code: c, Body: body}
}

// pullAnswers has the header for each result code of a pull that has not failed.
var pullAnswers = map[wire.Code]*frame.Template{
	// The Rust client rocketmq-client-v4 ignores the messages of an answer that lacks RocketMQ's remark.
	wire.Success:         pullAnswerTemplate(wire.Success, "FOUND"),
	wire.PullNotFound:    pullAnswerTemplate(wire.PullNotFound, ""),
	wire.PullRetry:       pullAnswerTemplate(wire.PullRetry, ""),
	wire.PullOffsetMoved: pullAnswerTemplate(wire.PullOffsetMoved, ""),
}

func pullAnswerTemplate(c wire.Code, remark string) *frame.Template {
	return frame.NewTemplate(frame.Command{
		Code: int32(c), Remark: remark, Flag: frame.FlagResponse, Language: frame.Java, Version: remoting.Version,
		List: []frame.Field{{Name: "suggestWhichBrokerId", Value: "0"}},
	}, "maxOffset", "minOffset", "nextBeginOffset")
}

func (p *pull) appendAnswerHeader(to []byte, a wire.Answer) []byte {
	return pullAnswers[a.Code].Append(to, p.request.Encoding, p.request.Opaque, len(a.Body),
		frame.Number(max(p.queueBounds.max, p.nextOffset)), frame.Number(p.queueBounds.min), frame.Number(p.nextOffset))
}

// queueAnswer queues the answer to a pull that has not failed, and reports whether the caller must start the write.
func (p *pull) queueAnswer(a wire.Answer) (mustWrite bool) {
	buffer := p.answerBuffer
	if buffer == nil || len(a.Body) < max(largeBody, cap(*buffer)/4) { // only the body is budgeted
		return p.conn.QueueEncoded(transport.HeaderRoom+len(a.Body), func(to []byte) []byte {
			return append(p.appendAnswerHeader(to, a), a.Body...)
		})
	}
	// The body lies behind transport.HeaderRoom in the buffer, and the header is put right before it.
	all := (*buffer)[:transport.HeaderRoom+len(a.Body)]
	header := p.appendAnswerHeader(all[:0:transport.HeaderRoom], a)
	encoded := all[transport.HeaderRoom-len(header):]
	copy(encoded, header)
	p.answerBuffer = nil
	return p.conn.QueueWithoutCopy(encoded, buffer)
}
