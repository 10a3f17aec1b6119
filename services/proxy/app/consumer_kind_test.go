package app

import (
	"context"
	"testing"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// asSDK is the context of a client that names its version, as RocketMQ's clients do.
func (r *rig) asSDK(id string) context.Context { return r.as(id, "x-mq-client-version", "5.2.2") }

func TestALiteConsumerWithoutItsGroupGetsNoForeignMessage(t *testing.T) {
	t.Parallel()
	for _, fate := range []string{"deleted", "ordinary", "rebound", "retyped"} {
		t.Run(fate, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, "LITE")
			name, groups, member := r.name.GetName(), r.broker.Config.Groups(), r.asSDK("lite")
			r.bindGroup()
			r.expect(v2.Code_OK)(r.syncLite(member, partialAdd, "a"))
			r.sendLite("x0")
			r.must(groups.Delete(r.ctx(), name, config.Condition{}))
			refusal := v2.Code_ILLEGAL_CONSUMER_GROUP
			switch fate {
			case "ordinary":
				_, err := groups.Create(r.ctx(), &config.Group{Name: name}, nil)
				r.must(err)
			case "rebound":
				r.bindGroup(rocketmq.AttributeLiteParent, "another")
				refusal = v2.Code_ILLEGAL_TOPIC
			case "retyped": // A node replaces all attributes, also the type.
				topic, err := r.broker.Config.Topics().Update(r.ctx(), &config.Topic{Name: name},
					[]string{"attributes"}, false, config.Condition{})
				if err != nil || len(topic.GetAttributes()) > 0 {
					t.Fatalf("the topic is %v, %v", topic, err)
				}
			}

			restarted := r.twin()
			expectReceives := func(code v2.Code) {
				for _, isPush := range []bool{false, true} {
					r.expect(code)(restarted.receiveWith(member, &request{AutoRenew: isPush}))
				}
			}
			expectReceives(v2.Code_MESSAGE_NOT_FOUND)
			beat := &v2.HeartbeatRequest{Group: r.name, ClientType: v2.ClientType_LITE_SIMPLE_CONSUMER}
			r.expect(v2.Code_OK)(restarted.Heartbeat(member, beat))
			expectReceives(refusal)
			r.expect(refusal)(restarted.syncLite(member, completeAdd, "a"))
			if fate != "deleted" {
				return
			}
			if g, err := groups.Get(r.ctx(), name); errdefs.ClassOf(err) != errdefs.NotFound {
				t.Fatalf("the consumer has created the group %v, %v", g, err)
			}
			r.bindGroup()
			r.expect(v2.Code_OK)(restarted.syncLite(member, completeAdd, "a"))
			r.sendLite("a0")
			restarted.takeLite(member, true, "a0")
		})
	}
}

func TestAnOrdinaryConsumerGetsAParentTopicAfterItsSettingsOrAHeartbeat(t *testing.T) {
	t.Parallel()
	r := newRig(t, "LITE")
	_, _, err := greet(r.asSDK("greets"), r, r.consumerSettings())
	r.must(err)
	beat := &v2.HeartbeatRequest{Group: r.name, ClientType: v2.ClientType_PUSH_CONSUMER}
	r.expect(v2.Code_OK)(r.Heartbeat(r.asSDK("beats"), beat))
	for _, member := range []context.Context{r.asSDK("greets"), r.asSDK("beats"), r.as("plain")} {
		r.sendLite("x0")
		r.takeLite(member, true, "x0")
	}
}
