package classic

import (
	"cmp"
	"encoding/base64"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// maxAnsweredIDs keeps the answer to a batch within a frame. No batch of the default maxMessageSize has more messages.
const maxAnsweredIDs = 1 << 18

// sendAnswerFields are in every answer to a send or a reply. EMQX's client ignores an answer without fields, and so
// would report no refusal.
var sendAnswerFields = []frame.Field{{Name: propRegion, Value: region}, {Name: "TRACE_ON", Value: "true"}}

var sendOK = sendAnswerTemplate(Answer{})

// sendAnswerTemplate returns the header template of the answer to a send that is in the log.
func sendAnswerTemplate(a Answer) *frame.Template {
	return frame.NewTemplate(frame.Command{
		Code: int32(a.Code), Remark: a.Remark, Flag: frame.FlagResponse, Language: frame.Java, Version: remoting.Version,
		List: sendAnswerFields,
	}, "msgId", "queueId", "queueOffset", "transactionId", "recallHandle")
}

// answerForPut returns the code and the remark for a send that is in the log, and else an error.
func answerForPut(result *client.Result) (Answer, error) {
	a := Answer{Remark: result.GetReason()}
	switch result.GetStatus() {
	case client.StatusOK:
	case client.StatusFlushDiskTimeout:
		a.Code = flushDiskTimeout
	case client.StatusFlushSlaveTimeout:
		a.Code = flushSlaveTimeout
	case client.StatusSlaveNotAvailable:
		a.Code = slaveNotAvailable
	case client.StatusMessageIllegal:
		return a, Refuse(messageIllegal, "%s", result.GetReason())
	default:
		return a, PutError(result)
	}
	return a, nil
}

// PutError returns the error for a put whose status is a failure.
func PutError(r *client.Result) error {
	return errdefs.New(errdefs.Unavailable, client.StatusName(r.GetStatus()), cmp.Or(r.GetReason(), "the send failed")).
		WithRemedy("see `tandemctl status`")
}

// answerStored queues the answer to a send that is in the log, and reports whether the caller must start write.
func (x *pendingSend) answerStored(a Answer) (mustWrite bool) {
	c, first, template := x.conn, x.putResults[0], sendOK
	if a.Code != success {
		template = sendAnswerTemplate(a)
	}
	host, ids := c.storeHost(x.broker), make([]byte, 0, 64) // One id fits on the stack.
	for i, result := range x.putResults[:min(len(x.putResults), maxAnsweredIDs)] {
		if i == 1 {
			ids = slices.Grow(ids, len(x.putResults)*(len(ids)+1))
		}
		if x.homeByMessage != nil {
			host = c.storeHost(c.server.brokerByName(x.homeByMessage[i].Name))
		}
		ids = append(record.AppendOffsetMessageID(ids, host, result.GetOffset()), ',')
	}
	id := x.uniqueKey() // RocketMQ returns it for every send.
	if first.GetTransactionId() != "" {
		id = x.transactionID()
	}
	handle := x.recallHandle()
	c.mu.Lock()
	defer c.mu.Unlock()
	if syncx.IsClosed(c.closed) || c.drainState.writesClosed {
		return false
	}
	c.chunkBeingFilled = growBuffer(c.chunkBeingFilled, headerRoom+len(ids))
	before := len(*c.chunkBeingFilled)
	*c.chunkBeingFilled = template.Append(*c.chunkBeingFilled, x.Encoding, x.Opaque, 0, frame.Bytes(ids[:len(ids)-1]),
		frame.Number(int64(first.GetQueueId())), frame.Number(max(0, first.GetQueueOffset())),
		optionalTextValue(id), optionalTextValue(handle))
	return c.addUnsentBytes(len(*c.chunkBeingFilled) - before)
}

func optionalTextValue(text string) frame.Value {
	if text == "" {
		return frame.Value{}
	}
	return frame.Text(text)
}

// recallHandle returns the handle of a timed message, or "". Clients read the broker group from RocketMQ's form, where
// the last word is a message id.
func (x *pendingSend) recallHandle() string {
	handle := x.putResults[0].GetRecallHandle()
	if handle == "" {
		return ""
	}
	text := strings.Join([]string{"v1", x.messages[0].Topic, x.broker.Name, "0", handle}, " ")
	return base64.URLEncoding.EncodeToString([]byte(text))
}
