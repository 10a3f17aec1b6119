package coordinator

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
)

func TestTheChoiceOfAStandIn(t *testing.T) {
	at := func(seconds int64) *timestamppb.Timestamp { return timestamppb.New(time.Unix(seconds, 0)) }
	for name, c := range map[string]struct{ better, worse *configsyncv1.StandIn }{
		"the only one": {&configsyncv1.StandIn{}, nil},
		"the lower id": {&configsyncv1.StandIn{NodeId: 1}, &configsyncv1.StandIn{NodeId: 2}},
		"the lower id, which lacks only its link": {
			&configsyncv1.StandIn{NodeId: 1, ReadableOffset: 8},
			&configsyncv1.StandIn{NodeId: 2, ReadableOffset: 8, Linked: true},
		},
		"the log that has grown by its link": {
			&configsyncv1.StandIn{NodeId: 2, ReadableOffset: 9, Linked: true},
			&configsyncv1.StandIn{NodeId: 1, ReadableOffset: 8},
		},
		"the later epoch": {
			&configsyncv1.StandIn{Epoch: 2, CurrentAt: at(0)},
			&configsyncv1.StandIn{Epoch: 1, ReadableOffset: 9, CurrentAt: at(60)},
		},
		"the longer log": {
			&configsyncv1.StandIn{ReadableOffset: 9, CurrentAt: at(59)},
			&configsyncv1.StandIn{ReadableOffset: 8, CurrentAt: at(60)},
		},
		"the one that was not away": {
			&configsyncv1.StandIn{ReadableOffset: 8, CurrentAt: at(60)},
			&configsyncv1.StandIn{ReadableOffset: 9, CurrentAt: at(30)},
		},
		"the far longer log": {
			&configsyncv1.StandIn{ReadableOffset: 1 << 30, CurrentAt: at(30)},
			&configsyncv1.StandIn{ReadableOffset: 8, CurrentAt: at(60)},
		},
	} {
		better := nodeReply{Node: &node{}, Status: &config.NodeStatus{StandIn: c.better}}
		worse := nodeReply{Node: &node{}, Status: &config.NodeStatus{StandIn: c.worse}}
		if bestStandIn([]nodeReply{better, worse}) != better.Node || bestStandIn([]nodeReply{worse, better}) != better.Node {
			t.Errorf("%s is not chosen", name)
		}
	}
}
