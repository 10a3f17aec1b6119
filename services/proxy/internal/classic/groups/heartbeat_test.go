package groups

import (
	"strings"
	"testing"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/classictest"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

func heartbeatOf(body string) (*requests.Request, map[string]*Member) {
	r := classictest.NewRequest(classictest.NewConn(classictest.NewEnv(1<<30), nil), frame.Command{})
	r.Body = []byte(body)
	_, members := parseHeartbeat(r)
	return r, members
}

const cppHeartbeat = `{"clientID":"c","consumerDataSet":[{"groupName":"g","consumeFromWhere":4,"consumeType":1,
	"messageModel":0,"subscriptionDataSet":[{"topic":"T","subString":"a || b","subVersion":"17"},{"topic":"bad name"}]}]}`

func TestAHeartbeatMayHaveNumbersForNames(t *testing.T) {
	r, members := heartbeatOf(cppHeartbeat)
	m := members["g"]
	if r.Err != nil || !m.GetBroadcasting() || m.GetConsumeFrom() != FromFirst || len(m.subscriptions) != 1 ||
		m.subscriptions["T"].Version != 17 || m.subscriptions["T"].StorageTagFilter != "a || b" {
		t.Errorf("%v, %v", m, r.Err)
	}
}

func TestAHeartbeatMayHaveEmptyObjectsForLists(t *testing.T) {
	for lists, valid := range map[string]bool{
		`"producerDataSet":{},"consumerDataSet":{ }`:                                                true,
		`"producerDataSet":null,"consumerDataSet":[{"groupName":"g","subscriptionDataSet":{}}]`:     true,
		`"consumerDataSet":[{"groupName":"g","subscriptionDataSet":[{"tagsSet":{},"codeSet":{}}]}]`: true,
		`"consumerDataSet":{"groupName":"g"}`:                                                       false,
		`"producerDataSet":""`:                                                                      false,
	} {
		r, members := heartbeatOf(`{"clientID":"c",` + lists + `}`)
		if valid && (r.Err != nil || len(members) != strings.Count(lists, "groupName")) ||
			!valid && errdefs.ClassOf(r.Err) != errdefs.InvalidArgument {
			t.Errorf("%s: %v, %v", lists, members, r.Err)
		}
	}
}

// FuzzHeartbeat: what is taken can be reported to the coordinator.
func FuzzHeartbeat(f *testing.F) {
	f.Add(cppHeartbeat)
	f.Add(`{"clientID":"c","consumerDataSet":[{"groupName":"g","messageModel":"CLUSTERING","subscriptionDataSet":
		[{"topic":"T","subString":"a > 1","expressionType":"SQL92"}]}],"producerDataSet":[{"groupName":"p"}]}`)
	f.Fuzz(func(t *testing.T, body string) {
		_, members := heartbeatOf(body)
		for name, m := range members {
			if _, err := proto.Marshal(m.Puller); err != nil || !utf8.ValidString(name) ||
				wire.CheckClientID(m.GetClientId()) != nil || len(m.GetSubscriptions()) > maxReportedSubscriptions {
				t.Fatalf("%q: %v, %v", name, m, err)
			}
			for _, sub := range m.subscriptions {
				_, _ = sub.Selector()
			}
		}
	})
}
