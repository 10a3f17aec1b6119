package classic

import (
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/datapath/node"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// storagePropertiesRoom is left in a record for the properties that the storage adds, bytes.
const storagePropertiesRoom = 256

// markForwarded names the producer group in each received message that goes on to a topic with a window. Two applications
// can receive equal copies, and then nothing else tells their sends from a retry, which keeps its group.
func (r *Request) markForwarded(t route.Topic, b *Broker, messages []node.Message) {
	if share, _ := t.At(b.Broker); share.Config.GetAttributes()[rocketmq.AttributeDedupWindow] == "" {
		return
	}
	group := r.Field(r.sendFields().group)
	for i := range messages {
		m := &messages[i]
		received := m.Property(record.PropertyConsumed) != "" || m.Property(propRegion) != ""
		if received && IsProducerGroup(group) && len(m.Properties)+len(group)+storagePropertiesRoom <= record.MaxProperties {
			m.SetProperty(rocketmq.PropertySentOnBy, group)
		}
	}
}
