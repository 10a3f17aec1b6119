package record_test

import (
	"fmt"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

func TestLightUnits(t *testing.T) {
	for _, c := range []struct{ topic, names, offsets, want string }{
		{"T", "%LMQ%a,%LMQ%b,", "3,0", "%LMQ%a@3 %LMQ%b@0 false"},
		{"T", "%LMQ%a,%LMQ%b", "3", "false"},
		{"T", "%LMQ%a/..,%LMQ%b,%LMQ%c,%LMQ%d", "3,null,-1,7", "%LMQ%d@7 false"},
		{"T", "U,%LMQ%a", "1,2", "%LMQ%a@2 true"},
		{"T", "", "1", "false"},
		{"%RETRY%g", "%LMQ%a", "3", "false"},
		{"SCHEDULE_TOPIC_XXXX", "%LMQ%a", "3", "false"},
	} {
		v := record.View{Topic: []byte(c.topic)}
		v.Properties = record.AppendProperty(nil, record.PropertyInnerMultiDispatch, c.names)
		v.Properties = record.AppendProperty(v.Properties, record.PropertyInnerMultiQueueOffset, c.offsets)
		units, others := v.LightUnits()
		var got []byte
		for _, u := range units {
			got = fmt.Appendf(got, "%s@%d ", u.Queue, u.Offset)
		}
		if got = fmt.Append(got, others); string(got) != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
