package app

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

func TestATeamResetsItsGroupInATopicThatItCannotChange(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "")
	r.fillForWalk()
	const reset = `group:"$" topic:"$" latest:true`
	for _, c := range []struct {
		group, topic string
		want         string
	}{
		{"Update", "Sub", ""},
		{"Update", "Update", ""},
		{"Update", "Get,Pub", "ACCESS_DENIED"},
		{"Sub", "All", "ACCESS_DENIED"},
	} {
		team := r.may(c.group+" Group:$", c.topic+" Topic:$")
		_, atProxy := team.admin("ResetOffsets", reset)
		o := r.broker.ConfigOptions(r.broker.SyncAddrs...)
		o.Credentials = authz.Account(team.account.key, team.account.secret)
		node, err := config.Dial(o)
		r.must(err)
		_, atNode := node.Offsets().Reset(t.Context(), &config.ResetRequest{
			Group: r.name.GetName(), Topic: r.name.GetName(), To: &configsyncv1.ResetRequest_Earliest{Earliest: true},
		})
		r.must(node.Close())
		if errdefs.ReasonOf(atProxy) != c.want || errdefs.ReasonOf(atNode) != c.want {
			t.Errorf("%+v: the proxy says %v, and the node says %v", c, atProxy, atNode)
		}
	}
	team := r.may("All Group:$", sub)
	team.adminFails("UpdateTopic", `topic{name:"$" perm:4}`, "ACCESS_DENIED")
	team.adminFails("ResetOffsets", `group:"$-other" topic:"$" latest:true`, "ACCESS_DENIED")
	team.adminFails("ResetOffsets", `group:"$" topic:"%RETRY%other" latest:true`, "ACCESS_DENIED")
}

// firstNumber returns the first value of a numeric field in an answer.
func firstNumber(field, answer string) string {
	return regexp.MustCompile(field + `:\s+(\d+)`).FindStringSubmatch(answer)[1]
}

func TestAValidatedChangeShowsTheEtagThatItWillGive(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "").node()
	for _, c := range [][2]string{
		{"CreateTopic", `topic{name:"$"}`},
		{"UpdateTopic", `topic{name:"$" read_queues:20}`},
		{"UpdateTopic", `topic{name:"$" read_queues:20}`},
		{"UpdateTopic", `topic{name:"$" read_queues:2 write_queues:2 attributes{key:"dedup.window" value:"1m"}}`},
		{"UpdateTopic", `topic{name:"$-new" perm:4} allow_missing:true`},
		{"CreateConsumerGroup", `group{name:"$"}`},
		{"UpdateConsumerGroup", `group{name:"$" retry_max_times:3 forbidden_topics:"$"}`},
	} {
		promised := firstNumber("etag", r.adminSays(c[0], c[1]+" validate_only:true"))
		if got := firstNumber("etag", r.adminSays(c[0], c[1])); got != promised {
			t.Errorf("%v gives the etag %s, but validate_only has shown %s", c, got, promised)
		}
	}
}

func TestSimultaneousRunsLeaveTheRulesOfOne(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "").node()
	r.adminSays("CreateAccount", `account{name:"$" rules{resource:"Topic:old" actions:"Pub"}} secret:"s"`)
	const runs = 4
	request := func(round, run int) string {
		const rule = `rules{resource:"%s:r%d-%d" actions:"Sub"} `
		return `name:"$" ` + fmt.Sprintf(rule, "Topic", round, run) + fmt.Sprintf(rule, "Group", round, run)
	}
	for round := range 6 {
		condition, wantWinners := "", runs
		if round%2 == 1 {
			condition, wantWinners = "if_etag:"+firstNumber("rules_etag", r.adminSays("GetAccount", `name:"$"`)), 1
		}
		answers, errs := route.AskAll([]int{0, 1, 2, 3}, func(run int) (string, error) {
			return r.admin("SetRules", request(round, run)+condition)
		})
		stored, winners, remaining := r.adminSays("GetAccount", `name:"$"`), 0, -1
		for run, err := range errs {
			if err != nil {
				if !errors.Is(err, rights.ErrRulesChanged) {
					t.Errorf("round %d: %v", round, err)
				}
				continue
			}
			if winners++; firstNumber("rules_etag", answers[run]) == firstNumber("rules_etag", stored) {
				remaining = run
			}
		}
		own := fmt.Sprintf(":r%d-%d", round, remaining)
		if winners != wantWinners || strings.Count(stored, own) != 2 || strings.Count(stored, "resource") != 2 {
			t.Fatalf("round %d: %d runs have succeeded, and have left %s", round, winners, stored)
		}
		if again := r.adminSays("SetRules", request(round, remaining)+condition); strings.Contains(again, "changed") {
			t.Errorf("round %d: a repeat says %s", round, again)
		}
	}
	r.adminSays("SetRules", `name:"$" validate_only:true`, "changed")
	r.adminSays("GetAccount", `name:"$"`, "resource")
	r.adminSays("UpdateAccount", `account{name:"$" super:true}`)
	r.adminWarns("SetRules", `name:"$"`, "STILL_ALLOWED", "changed")
	r.adminFails("SetRules", `name:"$-unknown"`, "ACCOUNT_NOT_FOUND")
}

func TestAValidatedDeletionWarnsOfUnreadMessages(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "")
	r.fillForWalk() // Its topic, its retry topic and its dead letter topic each have an unread message.
	const dry, unread = `name:"$" validate_only:true`, "UNREAD_MESSAGES"
	root := r.node()
	root.adminWarns("DeleteTopic", dry, unread, "unread by $ (1)")
	root.adminWarns("DeleteConsumerGroup", dry, unread, "$ (1)")
	root.adminWarns("DeleteTopic", `name:"%DLQ%$" validate_only:true`, unread, "1 message that no consumer group")
	r.may("Delete Topic:$").adminWarns("DeleteTopic", dry, unread, "unread by 1 other group")
	r.may("Delete Group:$").adminWarns("DeleteConsumerGroup", dry, unread, "1 other topic")

	root.adminSays("ResetOffsets", `group:"$" topic:"$" latest:true`)
	root.adminSays("ResetOffsets", `group:"$" topic:"%RETRY%$" latest:true`)
	root.adminWarns("DeleteTopic", dry, "")
	root.adminWarns("DeleteConsumerGroup", dry, "")

	retries := r.named("%RETRY%$_$")
	r.must(r.broker.AddTopic(t.Context(), retries, "NORMAL"))
	retry := &client.Message{Topic: retries, QueueId: new(int32(0)), Body: []byte("a retry")}
	_, err := r.broker.Client.Producer(client.ProducerOptions{}).Put(t.Context(), retry)
	r.must(err)
	r.must(r.broker.Await(r.ctx(), "a warning of the retry", func() bool {
		return strings.Contains(root.adminSays("DeleteTopic", dry), r.named("unread by $ (1)"))
	}))
	for method, code := range map[string]string{"DeleteTopic": "NO_SUCH_TOPIC", "DeleteConsumerGroup": "NO_SUCH_GROUP"} {
		root.adminWarns(method, `name:"$x" allow_missing:true validate_only:true`, code, "$x")
		root.adminWarns(method, `name:"$"`, "")
	}
}
