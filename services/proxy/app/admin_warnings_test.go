package app

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// adminWarns expects a success with exactly these codes of warnings, and with all the texts.
func (r *rig) adminWarns(method, request, codes string, texts ...string) string {
	r.t.Helper()
	answer := r.adminSays(method, request, texts...)
	var got []string
	for _, m := range regexp.MustCompile(`code:\s+"(\w+)"`).FindAllStringSubmatch(answer, -1) {
		got = append(got, m[1])
	}
	if strings.Join(got, " ") != codes {
		r.t.Errorf("%s %s has other warnings than %q: %s", method, request, codes, answer)
	}
	return answer
}

func TestTheAdminAPIWarnsOfLikelyMistakes(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "")
	r.fillForWalk()
	r = r.node()
	for _, c := range [][3]string{
		{"ListLag", `group:"$?"`, "NO_SUCH_GROUP"},
		{"ListLag", `topic:"$?"`, "NO_SUCH_TOPIC"},
		{"ListConsumerOffsets", `group:"$?" topic:"$?"`, "NO_SUCH_TOPIC NO_SUCH_GROUP"},
		{"ListMembers", `group:"$?"`, "NO_SUCH_GROUP"},
		{"CountDeadLetters", `group:"$?"`, "NO_SUCH_GROUP"},
		{"ResendDeadLetters", `group:"$?" filter{message_ids:"none"}`, "NO_SUCH_GROUP"},
		{"FindMessages", `topic:"$?" until{seconds:1}`, "NO_SUCH_TOPIC"},
		{"GetTopicSize", `name:"$?"`, "NO_SUCH_TOPIC"},
		{"DeleteAccount", `name:"$?" validate_only:true`, "NO_SUCH_ACCOUNT"},
		{"RevokeRights", `name:"$" rules{resource:"Topic:$?" actions:"Pub"} validate_only:true`, "NO_SUCH_RULE"},
		{"CommitOffset", `group:"$?" topic:"$?" validate_only:true`, "NO_SUCH_TOPIC NO_SUCH_GROUP"},
		{"ResetOffsets", `group:"$?" topic:"$" earliest:true`, "NO_SUCH_GROUP"},
	} {
		r.adminWarns(c[0], strings.ReplaceAll(c[1], "?", ""), "")
		r.adminWarns(c[0], strings.ReplaceAll(c[1], "?", "x"), c[2], "$x")
	}
	r.adminWarns("ListMembers", `group:"$x"`, "") // The reset has given it offsets.
	const reset = `group:"$" topic:"$" validate_only:true time{seconds:%d}`
	r.adminWarns("ResetOffsets", fmt.Sprintf(reset, time.Now().Unix()), "")
	r.adminWarns("ResetOffsets", fmt.Sprintf(reset, time.Now().Add(time.Hour).Unix()), "TIME_IN_FUTURE")
	r.adminWarns("ResetDelayOffset", `level:1 offset:0 validate_only:true`, "STORED_ONLY", "only a RocketMQ broker")
	r.adminWarns("ResendDeadLetters", `group:"$"`, "NO_MEMBERS", "%RETRY%$")

	r.adminWarns("GetTopicSize", `name:"$x"`, "NO_SUCH_TOPIC", "did you mean")
	limited := r.may("Get Topic:$x")
	limited.adminWarns("GetTopicSize", `name:"$x"`, "NO_SUCH_TOPIC", "check the name")
	for _, existingOrNot := range []string{`topic:"$"`, `topic:"$y"`} {
		limited.adminWarns("ListLag", existingOrNot, "TOPIC_FORBIDDEN")
	}
}

func TestAnUpdateWarnsOfAStaleEtag(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "").node()
	for kind, entry := range map[string]string{
		"Topic": `topic{name:"$" read_queues:%d etag:%s}`, "ConsumerGroup": `group{name:"$" retry_max_times:%d etag:%s}`,
	} {
		created := r.adminSays("Create"+kind, fmt.Sprintf(entry, 20, "0"))
		etag := regexp.MustCompile(`etag:\s+(\d+)`).FindStringSubmatch(created)[1]
		r.adminWarns("Update"+kind, fmt.Sprintf(entry, 21, etag), "")
		stale := fmt.Sprintf(entry, 22, etag)
		r.adminFails("Update"+kind, stale+" if_etag:"+etag, "PRECONDITION_FAILED")
		for _, option := range []string{" validate_only:true", "", ` update_mask{paths:"*"}`} {
			r.adminWarns("Update"+kind, stale+option, "STALE_ETAG", "if_etag")
		}
		r.adminSays("Delete"+kind, `name:"$"`)
		r.adminWarns("Update"+kind, stale+" allow_missing:true", "STALE_ETAG", "if_etag")
	}
}

func TestAllUpdatesTakeNoMaskAndTheWildcard(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "").node()
	for _, c := range []struct{ kind, entry, more, first, second, warning string }{
		{"Topic", "topic", "", `read_queues:777 perm:4`, `attributes{key:"dedup.window" value:"888s"}`, "ATTRIBUTE_REMOVED"},
		{"ConsumerGroup", "group", "", `retry_max_times:777 consume_enable:false`, `forbidden_topics:"888"`, ""},
		{"Account", "account", `secret:"s"`, `disabled:true quota{send_bytes:777}`, `quota{send_messages:888}`, ""},
	} {
		with := func(fields string) string { return c.entry + `{name:"$" ` + fields + "} " }
		r.adminSays("Create"+c.kind, with("")+c.more)
		fresh := r.adminSays("Get"+c.kind, `name:"$"`)
		r.adminSays("Update"+c.kind, with(c.first))
		r.adminSays("Update"+c.kind, with(c.second))
		r.adminSays("Get"+c.kind, `name:"$"`, " 777\n", "888")
		r.adminWarns("Update"+c.kind, with("")+`update_mask{paths:"*"}`, c.warning)
		if got := r.adminSays("Get"+c.kind, `name:"$"`); got != fresh {
			t.Errorf("the wildcard leaves %s; want %s", got, fresh)
		}
	}
	const rule = `rules{resource:"Topic:$" actions:"Pub"}`
	r.adminWarns("UpdateAccount", `account{name:"$" super:true `+rule+`}`, "RULES_KEPT")
	r.adminWarns("RevokeRights", `name:"$" `+rule, "STILL_ALLOWED NO_SUCH_RULE", "is Super")
}

func TestAnErrorNamesTheKindAndTheName(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "")
	r.fillForWalk()
	r = r.node()
	check := func(method, request, text string) {
		t.Helper()
		requests := []string{request}
		if isAdminChange(method) {
			requests = append(requests, request+" validate_only:true")
		}
		for _, request := range requests {
			_, err := r.admin(method, request)
			if e := errdefs.As(err); e == nil || !strings.Contains(e.Msg+e.Remedy, r.named(text)) {
				t.Errorf("%s %s: got %v; want %s", method, request, err, text)
			}
		}
	}
	for _, c := range [][3]string{
		{"Topic", "topic", `topic{read_queues:77 `},
		{"ConsumerGroup", "consumer group", `group{retry_max_times:77 `},
	} {
		missing, present := "no "+c[1]+` "$x"`, "the "+c[1]+` "$"`
		check("Get"+c[0], `name:"$x"`, missing)
		check("Delete"+c[0], `name:"$x"`, missing)
		check("Update"+c[0], c[2]+`name:"$x"}`, missing)
		check("Create"+c[0], c[2]+`name:"$"}`, present)
		check("Delete"+c[0], `name:"$" if_etag:7`, present)
		check("Update"+c[0], c[2]+`name:"$"} if_etag:7`, present)
		check("Update"+c[0], c[2]+`name:"$" attributes{key:"note" value:"1"}} if_etag:7`, present)
	}
	check("GetAccount", `name:"$x"`, `no account "$x"`)
	check("RotateSecret", `name:"$x" secret:"s"`, `no account "$x"`)
	check("CreateAccount", `account{name:"$"} secret:"other"`, `the account "$"`)
	check("ResetOffsets", `group:"$" topic:"$x" earliest:true`, `no topic "$x"`)
	check("ResetOffsets", `group:"$" topic:"$x" queue_id:0 earliest:true`, `no topic "$x"`)
	check("ResetOffsets", `group:"$" topic:"$" queue_id:99 earliest:true`, `"$" has no queue 99`)
	check("ReadMessageBody", `position{topic:"$"} message_id:"none"`, `the message "none"`)
}
