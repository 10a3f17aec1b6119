package app

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

func TestAccountsThroughTheAdminAPI(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "")
	admin := r.may("Super")
	first, second := r.by(login{key: r.named("$"), secret: "hush-1"}), r.by(login{key: r.named("$"), secret: "hush-2"})
	change := func(method, request string) {
		t.Helper()
		admin.adminSays(method, request+" validate_only:true", "changed")
		admin.adminSays(method, request, "changed")
		if again := admin.adminSays(method, request); strings.Contains(again, "changed") {
			t.Errorf("a repeated %s says %s", method, again)
		}
		r.may() // It waits for the proxy's accounts without a limit, whereas the call gives up on a stalled machine.
	}
	change("CreateAccount", `account{name:"$" quota{send_bytes:7001}} secret:"hush-1"`)
	admin.adminFails("CreateAccount", `account{name:"$"} secret:"hush-2"`, "ACCOUNT_EXISTS")
	change("UpdateAccount", `account{name:"$" super:true quota{send_messages:7002}}
		update_mask{paths:"quota.send_messages"}`)
	shown := first.adminSays("WhoAmI", "", "7001", "7002") + admin.adminSays("GetAccount", `name:"$"`, "7001") +
		admin.adminSays("ListAccounts", "page_size:1", "next_page_token") + r.node().adminSays("WhoAmI", "", "@node")

	const rule, question = `name:"$" rules{resource:"Topic:$" actions:"Pub"}`, `action:"Pub" resource:"Topic:$"`
	change("GrantRights", rule)
	first.adminSays("ExplainRight", question, "allowed", "most specific")
	first.adminFails("ExplainRight", question+` name:"unknown"`, "ACCESS_DENIED")
	change("RevokeRights", rule)
	admin.adminSays("ExplainRight", question+` name:"$"`, "no rule matches")

	change("RotateSecret", `name:"$" secret:"hush-2"`)
	first.adminSays("WhoAmI", "", "has_previous_secret")
	change("RotateSecret", `name:"$" finish:true`)
	first.adminFails("WhoAmI", "", "BAD_CREDENTIALS")
	second.adminSays("WhoAmI", "", "has_secret")
	_, right := r.by(login{token: r.named("$:hush-2")}).admin("WhoAmI", "")
	_, wrong := r.by(login{token: "unknown:hush-3"}).admin("WhoAmI", "")
	if right.Error() != wrong.Error() || !strings.Contains(errdefs.As(right).Remedy, "tandemctl account header") {
		t.Errorf("a secret in place of the token gets %v, and a wrong one gets %v", right, wrong)
	}
	change("DeleteAccount", `name:"$"`)
	admin.adminFails("GetAccount", `name:"$"`, "ACCOUNT_NOT_FOUND")

	var log []byte
	r.must(r.broker.Await(r.ctx(), "the caller in the node's audit log", func() bool {
		log, _ = os.ReadFile(r.broker.Nodes[0].Sync().Log)
		return regexp.MustCompile(`change\W+account\W+` + admin.account.key + `\W.*delete`).Match(log)
	}))
	if strings.Contains(shown+string(log)+r.log.String(), "hush-") {
		t.Error("an answer or a log has a secret")
	}
}

func TestAWrongChangeOfAnAccountNamesItsField(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "").node()
	for _, c := range [][3]string{
		{"CreateAccount", `secret:"s"`, "account.name"},
		{"CreateAccount", `account{name:"$"}`, "secret"},
		{"CreateAccount", `account{name:"anonymous"} secret:"s"`, "secret"},
		{"GetAccount", "", "name"},
		{"UpdateAccount", `account{name:"$"}`, "update_mask"},
		{"UpdateAccount", `account{name:"$"} update_mask{paths:"rules"}`, "update_mask"},
		{"RotateSecret", `name:"$"`, "secret"},
		{"RotateSecret", `name:"$" secret:"s" finish:true`, "finish"},
		{"RotateSecret", `name:"$" secret:"s" overlap{seconds:-1}`, "overlap"},
		{"SetRules", "", "name"},
		{"SetRules", `name:"$" rules{actions:"Pub"}`, "rules[0]"},
		{"GrantRights", `name:"$"`, "rules"},
		{"RevokeRights", `name:"$" rules{actions:"Pub"}`, "rules[0]"},
	} {
		if _, err := r.admin(c[0], c[1]); err == nil || errdefs.As(err).Field != c[2] {
			t.Errorf("%v: %v", c, err)
		}
	}
}
