package accounts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
)

// Each step builds on those before it. A change that succeeds is repeated, and must then change nothing.
func TestChanges(t *testing.T) {
	keys, _ := rights.ParseKeys([]byte(rights.NewKey()))
	d := &rights.Document{}
	const (
		pubA          = `rules{resource:"Topic:a" actions:"Pub" source_ips:["10.0.0.0/8","::1"]}`
		pubAReordered = `rules{resource:"topic:a" actions:"pub" source_ips:["::1","10.0.0.0/8"]}`
		denyB         = `rules{resource:"Topic:b" actions:"Sub" deny:true}`
	)
	for _, step := range []struct{ change, want string }{
		{`account:"admin" create{secret:"hidden-1" account{super:true}}`, "[]"},
		{`account:"app" create{secret:"hidden-2"}`, "[]"},
		{`account:"app" create{secret:"hidden-3"}`, "ACCOUNT_EXISTS"},
		{`account:"app" create{secret:"hidden-2" account{super:true}}`, "ACCOUNT_EXISTS"},
		{`account:"app" create{secret:"hidden-3" skip_existing:true}`, "same"},
		{`account:"app" grant{rules{resource:"topic:t" actions:"pub"}}`, "[allow Pub on Topic:t]"},
		{`account:"app" grant{rules{resource:"Topic:t" actions:"Sub"}}`, "[allow Pub,Sub on Topic:t]"},
		{`account:"app" create{secret:"hidden-2"}`, "same"},
		{`account:"app" grant{rules{resource:"Topic:t" actions:"Get" deny:true}}`, "RULE_CONFLICT"},
		{`account:"app" revoke{rules{resource:"Topic:t" actions:"Pub"}}`, "[allow Sub on Topic:t]"},
		{`account:"app" revoke{rules{resource:"Topic:t" default_policy:true}}`, "same"},
		{
			`account:"app" put_rules{rules{resource:"Topic:t" actions:"Get" source_ips:"::1"}}`,
			"[allow Get on Topic:t from ::1/128]",
		},
		{`account:"app" grant{rules{resource:"Topic:t"}}`, "action"},
		{`account:"app" grant{rules{resource:"t" actions:"Pub"}}`, "resource"},
		{`account:"app" put_rules{rules{resource:"Topic:t" actions:"Get" deny:true}}`, "[deny Get on Topic:t]"},
		{`account:"app" revoke{rules{resource:"Topic:t"}}`, "RULE_DENIES"},
		{`account:"app" revoke{rules{resource:"Topic:t"} lift_denials:true}`, "[]"},
		{`account:"admin" grant{rules{resource:"Topic:t" actions:"Get" deny:true}}`, "DENIAL_WITHOUT_EFFECT"},
		{`account:"app" grant{rules{resource:"Topic:*" actions:"Get"}}`, "[allow Get on Topic:*]"},
		{`account:"app" grant{rules{resource:"Topic:t" actions:"Get" deny:true default_policy:true}}`, "DENIAL_WITHOUT_EFFECT"},
		{`account:"app" revoke{rules{}}`, "[]"},
		{
			`account:"app" set_rules{` + pubA + denyB + `}`,
			"[allow Pub on Topic:a from 10.0.0.0/8,::1/128 deny Sub on Topic:b]",
		},
		{`account:"app" set_rules{` + denyB + pubAReordered + ` if_etag:7}`, "same"},
		{`account:"app" set_rules{` + denyB + ` if_etag:7}`, "PRECONDITION_FAILED"},
		{`account:"app" set_rules{` + denyB + denyB + `}`, "rules"},
		{`account:"app" set_rules{` + denyB + `rules{resource:"Topic:c"}}`, "action"},
		{`account:"admin" set_rules{` + denyB + `}`, "DENIAL_WITHOUT_EFFECT"},
		{`account:"app" set_rules{rules{resource:"Topic:a" actions:"Sub"}}`, "[allow Sub on Topic:a]"},
		{`account:"app" set_rules{}`, "[]"},
		{`account:"app" set_secret{secret:"hidden-4" keep_previous:true overlap{seconds:60}}`, "[]"},
		{`account:"app" set_secret{secret:"hidden-5" overlap{seconds:-1}}`, "overlap"},
		{`account:"app" set_secret{}`, "[]"},
		{`account:"app" update{send_bytes:-1}`, "quota"},
		{`account:"app" update{send_messages:5 certificate_names{names:"a"}}`, "[]"},
		{`account:"app"`, "change"},
		{`account:"@root" create{}`, "account"},
		{`account:"typo" grant{}`, "ACCOUNT_NOT_FOUND"},
		{`account:"admin" update{disabled:true}`, "LAST_ADMIN"},
		{`account:"admin" update{super:false}`, "LAST_ADMIN"},
		{`account:"admin" delete{}`, "LAST_ADMIN"},
		{`account:"admin" set_secret{}`, "same"},
		{`account:"app" delete{}`, "gone"},
	} {
		c := &configsyncv1.RightsChange{}
		if err := prototext.Unmarshal([]byte(step.change), c); err != nil {
			t.Fatal(err)
		}
		apply := func() string {
			var changed []bool
			next, differs, err := d.Change(func(d *rights.Document) (err error) {
				changed, err = editor{d, keys, time.Now()}.applyAll([]*configsyncv1.RightsChange{c})
				return err
			})
			if e := errdefs.As(err); e != nil && e.Field != "" {
				return e.Field
			} else if e != nil {
				return e.Reason
			}
			d = next
			if changed[0] != differs {
				t.Errorf("%s: it says changed=%t", step.change, changed[0])
			}
			a, err := d.Account(c.GetAccount())
			if !differs {
				return "same"
			} else if err != nil {
				return "gone"
			}
			return fmt.Sprint(a.Rules)
		}
		before := d
		if got := apply(); got != step.want {
			t.Errorf("%s: %s, want %s", step.change, got, step.want)
		}
		if d != before && apply() != "same" {
			t.Errorf("%s: a repeat has another result", step.change)
		}
		if text := describe(c); strings.Contains(text, "hidden") || !strings.Contains(text, c.GetAccount()) {
			t.Errorf("%s is audited as %q", step.change, text)
		}
	}
}

func TestOnlyPeersThatFollowThisEpochConfirm(t *testing.T) {
	const has = `status{loaded:true document_id:"x" epoch:2 counter:5}`
	for report, want := range map[string]bool{
		`caller{address:"peer" ` + has + `} known_epoch:2`:              true,
		`caller{address:"peer" ` + has + `} known_epoch:3`:              false,
		`caller{address:"peer" unsaved:true ` + has + `} known_epoch:2`: false,
		`caller{address:"peer"} known_epoch:2`:                          false,
	} {
		req := &configsyncv1.FollowRightsRequest{}
		if err := prototext.Unmarshal([]byte(report), req); err != nil {
			t.Fatal(err)
		}
		version := replicaVersion(rights.Version{ID: "x", Epoch: 2, Counter: 5})
		if got := confirmedVersion(req.GetCaller(), req.GetKnownEpoch(), 2) == version; got != want {
			t.Errorf("%s: %t", report, got)
		}
	}
}

func TestAnImportNamesWhomItLetsIn(t *testing.T) {
	keys, _ := rights.ParseKeys([]byte(rights.NewKey()))
	document := func(left bool, secret string) *rights.Document {
		d := &rights.Document{Accounts: []rights.Account{{Name: "leaked"}, {Name: "left", Disabled: left}, {Name: "same"}}}
		d.Accounts[0].SetSecret(keys, secret, false, time.Time{})
		d.Accounts[2].SetSecret(keys, "same", false, time.Time{})
		return d
	}
	resp := &configsyncv1.ImportRightsResponse{}
	listRestoredAccess(document(true, "new"), document(false, "old"), keys, resp)
	if got := fmt.Sprint(resp.GetEnabled(), resp.GetOtherSecrets()); got != "[left] [leaked]" {
		t.Errorf("enabled and with another secret: %s", got)
	}
}
