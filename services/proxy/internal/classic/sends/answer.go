package sends

import (
	"slices"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// maxAnsweredIDs keeps the answer to a batch within a frame. No batch of the default maxMessageSize has more messages.
const maxAnsweredIDs = 1 << 18

var sendOK = sendAnswerTemplate(wire.Answer{})

// sendAnswerTemplate returns the header template of the answer to a send that is in the log.
func sendAnswerTemplate(a wire.Answer) *frame.Template {
	return frame.NewTemplate(frame.Command{
		Code: int32(a.Code), Remark: a.Remark, Flag: frame.FlagResponse, Language: frame.Java, Version: remoting.Version,
		List: wire.SendAnswerFields,
	}, "msgId", "queueId", "queueOffset", "transactionId", "recallHandle")
}

// answerForPut returns the code and the remark for a send that is in the log, and else an error.
func answerForPut(result *client.Result) (wire.Answer, error) {
	a := wire.Answer{Remark: result.GetReason()}
	switch result.GetStatus() {
	case client.StatusOK:
	case client.StatusFlushDiskTimeout:
		a.Code = wire.FlushDiskTimeout
	case client.StatusFlushSlaveTimeout:
		a.Code = wire.FlushSlaveTimeout
	case client.StatusSlaveNotAvailable:
		a.Code = wire.SlaveNotAvailable
	case client.StatusMessageIllegal:
		return a, wire.Refuse(wire.MessageIllegal, "%s", result.GetReason())
	default:
		return a, wire.PutError(result)
	}
	return a, nil
}

// answerStored queues the answer to a send that is in the log, and reports whether the caller must start the write.
func (x *pendingSend) answerStored(a wire.Answer) (mustWrite bool) {
	c, first, template := x.conn, x.putResults[0], sendOK
	if a.Code != wire.Success {
		template = sendAnswerTemplate(a)
	}
	host, ids := x.broker.StoreHost(c.LocalAddr), make([]byte, 0, 64) // One id fits on the stack.
	for i, result := range x.putResults[:min(len(x.putResults), maxAnsweredIDs)] {
		if i == 1 {
			ids = slices.Grow(ids, len(x.putResults)*(len(ids)+1))
		}
		if x.homeByMessage != nil {
			host = c.Env.Brokers.ByName(x.homeByMessage[i].Name).StoreHost(c.LocalAddr)
		}
		ids = append(record.AppendOffsetMessageID(ids, host, result.GetOffset()), ',')
	}
	id := x.uniqueKey() // RocketMQ returns it for every send.
	if first.GetTransactionId() != "" {
		id = x.transactionID()
	}
	handle := x.recallHandle()
	return c.QueueEncoded(transport.HeaderRoom+len(ids), func(to []byte) []byte {
		return template.Append(to, x.Encoding, x.Opaque, 0, frame.Bytes(ids[:len(ids)-1]),
			frame.Number(int64(first.GetQueueId())), frame.Number(max(0, first.GetQueueOffset())),
			optionalTextValue(id), optionalTextValue(handle))
	})
}

func optionalTextValue(text string) frame.Value {
	if text == "" {
		return frame.Value{}
	}
	return frame.Text(text)
}

// ErrorCode is requests.CodeOf for a send. All clients retry after SERVICE_NOT_AVAILABLE, and none after
// MESSAGE_ILLEGAL.
func ErrorCode(_ *requests.Request, err error) wire.Code {
	c := requests.CodeOf(err)
	switch {
	case errdefs.ReasonOf(err) == core.ErrTopicName.Reason:
		return wire.NoPermission
	case errdefs.ReasonOf(err) == client.ErrTooManyLiteTopics.Reason:
		return wire.TooManyLiteTopics
	case route.IsQueueRefusal(err):
		return wire.NotAvailable
	case errdefs.ClassOf(err) == errdefs.InvalidArgument, errdefs.ReasonOf(err) == grpcx.ReasonMessageTooLarge:
		return wire.MessageIllegal
	case c == wire.SystemError:
		return wire.NotAvailable
	}
	return c
}
