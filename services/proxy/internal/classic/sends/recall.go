package sends

import (
	"context"
	"encoding/base64"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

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

// RecallMessage removes a timed message that still waits.
func (c *Conn) RecallMessage(ctx context.Context, r *requests.Request) (wire.Answer, error) {
	topic := r.TopicField("topic")
	text, err := base64.URLEncoding.DecodeString(r.RequiredField("recallHandle"))
	words := strings.Split(string(text), " ")
	if err != nil || len(words) != 5 || c.Env.Brokers.ByName(words[2]) == nil {
		r.RecordErr(errdefs.Invalid("recallHandle", "is of no broker group of this proxy").
			WithRemedy("pass it on unchanged"))
	}
	if r.Err != nil {
		return wire.Answer{}, r.Err
	}
	id, err := c.Env.Brokers.ByName(words[2]).TxAndRecallClient.Recall(ctx, topic, words[4])
	return wire.Answer{Fields: map[string]string{"msgId": id}}, err
}
