package sends

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// ReplyRight is the right for ForwardReply. A reply is not stored, so the topic that it names proves nothing.
var ReplyRight = requests.Right{Doc: "Pub on the topic CLUSTER_REPLY_TOPIC", Check: func(r *requests.Request) error {
	return r.RequireRight(rights.Pub, rights.Topic(r.Conn.Env.Core.ClusterName()+wire.ReplyTopicSuffix))
}}

// ForwardReply passes the reply to a request on to the client that waits for it.
func (c *Conn) ForwardReply(ctx context.Context, r *requests.Request) (wire.Answer, error) {
	n, now := fieldNamesOf(r.Code), wire.Itoa(time.Now().UnixMilli())
	r.RecordErr(checkPropertiesSize(r.Fields[n.properties]))
	replyTo := sendgroup.DecodeProperties([]byte(r.Fields[n.properties]))[propReplyTo]
	if wire.CheckClientID(replyTo) != nil {
		r.RecordErr(errdefs.Invalid("properties", "lack %s", propReplyTo).WithRemedy("make the reply from its request"))
	}
	host := r.TargetBrokers()[0].StoreHost(c.LocalAddr)
	fields := map[string]string{
		"producerGroup": r.RequiredField(n.producerGroup), "topic": r.RequiredField(n.topic), "defaultTopic": "TBW102",
		"defaultTopicQueueNums": "1", "queueId": "0", "sysFlag": wire.Itoa(r.Int32Field(n.sysFlag)),
		"flag":          wire.Itoa(r.Int32Field(n.flag)),
		"bornTimestamp": wire.Itoa(r.IntFieldOr(n.bornTime, 0)), "bornHost": c.RemoteAddrText, "reconsumeTimes": "0",
		"storeTimestamp": now, "storeHost": host.String(), "unitMode": "false", "properties": r.Fields[n.properties],
	}
	if r.Err != nil {
		return wire.Answer{}, r.Err
	}
	if err := r.Caller.Send(ctx, 1, len(r.Body)+len(r.Fields[n.properties])); err != nil {
		return wire.Answer{}, err
	}
	a, err := c.service.clients.AskClient(ctx, replyTo, &frame.Command{Code: wire.PushReply, Fields: fields}, r.Body)
	if err == nil && a.Code != wire.Success {
		err = wire.Refuse(wire.SystemError, "the client has refused the reply: %.256s", a.Remark)
	}
	return wire.Answer{Fields: map[string]string{
		"msgId": record.OffsetMessageID(host, 0), "queueId": "0", "queueOffset": "0",
	}}, err
}
