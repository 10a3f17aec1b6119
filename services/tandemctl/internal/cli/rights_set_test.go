package cli

import (
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestRightsSetSendsAllRulesInOneChange(t *testing.T) {
	n := startRightsNode(t)
	set := func(args ...string) (result, *config.RightsChange) {
		r := ctl(t, n.addr, "", append([]string{"rights", "set", "a"}, args...)...)
		n.mu.Lock()
		defer n.mu.Unlock()
		sent := append(n.last.GetChanges(), nil)[0]
		n.last = nil
		return r, sent
	}
	want := &config.RightsChange{}
	testkit.Must(t, prototext.Unmarshal([]byte(`account:"a" set_rules{if_etag:7
		rules{resource:"Topic:t" actions:["Pub","Sub"]} rules{resource:"Group:g*" actions:["Pub","Sub"]}
		rules{resource:"*" actions:"All" source_ips:["10.0.0.0/8","::1"] deny:true default_policy:true}}`), want))
	r, got := set("--if-etag=7", " allow  sub,pub on topic:t,Group:g*", "deny All on * from 10.0.0.0/8,::1 by default")
	if r.code != exitOK || !proto.Equal(got, want) {
		t.Errorf("it sends %v: %+v", got, r)
	}
	for _, args := range [][]string{
		{},
		{""},
		{"allow", "Pub", "on", "Topic:t"},
		{"allow Put on Topic:t"},
		{"allow Pub on t"},
		{"allow Pub on Topic:t from"},
		{"allow Pub on Topic:t from nowhere"},
		{"allow Pub on Topic:t from ,"},
		{"allow Pub on Topic:t", "Pub on Topic:u"},
	} {
		if r, got := set(args...); r.code != exitUsage || got != nil {
			t.Errorf("%q sends %v: %+v", args, got, r)
		}
	}

	n.mu.Lock()
	n.failure = errdefs.Invalid("change", "is not set") // So answers a node of 0.9.0.
	n.mu.Unlock()
	if r, _ := set("allow Pub on Topic:t"); r.code != exitFailed || !hasAll(r, []string{"too old", "upgrade"}) {
		t.Errorf("with an old node: %+v", r)
	}
}
