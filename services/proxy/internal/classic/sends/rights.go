package sends

import (
	"strings"

	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
)

// Right is the right for a send.
var Right = requests.Right{
	Doc: "Pub on the topic; also Create if the send creates the topic",
	Check: func(r *requests.Request) error {
		return r.AuthorizeTopic(rights.Pub, r.Field(fieldNamesOf(r.Code).topic))
	},
}

// authorizeLightQueues checks Pub on each light queue that the messages enter. The storage sees only the proxy.
func (r *sendRequest) authorizeLightQueues(messages []produce.Message) error {
	if r.Caller.Unrestricted() {
		return nil
	}
	for _, m := range messages {
		for name := range strings.SplitSeq(m.Property(record.PropertyInnerMultiDispatch), ",") {
			if name == "" {
				continue
			}
			if err := r.Caller.Check(rights.Pub, rights.Topic(name)); err != nil {
				return err
			}
		}
	}
	return nil
}
