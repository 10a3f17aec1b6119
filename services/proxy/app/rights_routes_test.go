package app

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/testkit"
)

const (
	createAnonymous = "tandemctl account create anonymous"
	grantRoutes     = "tandemctl rights grant anonymous --action List --resource 'Topic:*'"
)

// newLoneRig starts nodes of its own and a proxy in a mode. The proxy creates topics, and serves administrators.
func newLoneRig(t *testing.T, mode string) *rig {
	l := cluster.NewLauncher(scratch, t.TempDir())
	testkit.Must(t, errors.Join(l.Secure(cluster.Security{Rights: mode}), l.SetKeys(rights.NewKey())))
	nodes, err := l.Start(t.Context(), 1, "autoCreateTopicEnable=false", "mappedFileSizeCommitLog=16MiB")
	if nodes != nil {
		t.Cleanup(func() { _ = nodes.Close() })
	}
	return newRigAt(t, func() (*cluster.Cluster, error) { return nodes, err }, "MIXED", func(c *Config) {
		c.Rights.Mode, c.Rights.KeyFile, c.AutoCreateTopicEnable = mode, nodes.KeyFile(), true
		c.AdminAPI, c.Classic.AllowAdmin = adminOn, true
	})
}

// awaitCommands waits until the list of denials has exactly these commands.
func (r *rig) awaitCommands(want ...string) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.node().ctx(), 15*time.Second)
	defer cancel()
	var listed *adminv1.ListDenialsResponse
	err := r.broker.Await(ctx, "the commands", func() bool {
		got, err := adminv1.NewAccountServiceClient(r.conn).ListDenials(ctx, &adminv1.ListDenialsRequest{})
		if err != nil {
			return false
		}
		listed = got
		return slices.Equal(got.GetCommands(), want) && (len(want) > 0 || len(got.GetDenials()) == 0)
	})
	if err != nil {
		r.t.Fatalf("want the commands %q: %v\n%s", want, err, listed)
	}
}

func TestOneRuleAllowsUnsignedRoutesAndNothingElse(t *testing.T) {
	t.Parallel()
	r := newLoneRig(t, authz.Enforce)
	name, c, anonymous := r.name.GetName(), r.classic(), r.by(login{key: rights.Anonymous})
	retries := fields{"topic": "%RETRY%" + name}
	admin := r.may("Super")
	c.says(c.call(16, 105, nil, ""), "no credentials", regexp.QuoteMeta(createAnonymous+" && "+grantRoutes))
	c.says(c.call(16, 105, retries, ""), regexp.QuoteMeta(grantRoutes))
	c.says(c.call(16, 206, nil, ""), regexp.QuoteMeta(grantRoutes))
	r.awaitCommands(createAnonymous, grantRoutes)

	anonymous.change(&config.RightsChange{
		Change: &configsyncv1.RightsChange_Create{Create: &configsyncv1.CreateAccount{}},
	})
	c.says(c.call(16, 105, nil, ""), "with: "+regexp.QuoteMeta(grantRoutes))
	r.awaitCommands(grantRoutes)

	anonymous.grant("List Topic:*")
	r.awaitCommands()
	c.call(0, 105, nil, "")
	c.call(0, 105, retries, "")
	if topics := string(c.call(0, 206, nil, "").body); !strings.Contains(topics, name) {
		t.Errorf("the topics are %s", topics)
	}
	r.by(login{key: admin.account.key, secret: "wrong"}).classic().call(16, 105, nil, "")

	c.call(17, 105, fields{"topic": "new"}, "")
	r.expect(v2.Code_TOPIC_NOT_FOUND)(r.on("new").queryRoute())
	if _, err := r.broker.Config.Topics().Get(t.Context(), "new"); errdefs.ClassOf(err) != errdefs.NotFound {
		t.Errorf("a route has created its topic: %v", err)
	}
	toolPull := with(pullFields(0, long), "consumerGroup", "TOOLS_CONSUMER")
	c.call(16, 11, toolPull, "")
	for method, row := range grpcRows(r.node()) {
		if got := row.ask(r); (got.code == row.unknown) == (method == "QueryRoute") {
			t.Errorf("%s: %v", method, got)
		}
	}
	for code, row := range classicRows(admin.classic()) {
		if got := row.ask(r); strings.Contains(got.text, "no credentials") == (code == 105 || code == 206) {
			t.Errorf("%d: %v", code, got)
		}
	}
	for method := range adminMethods() {
		r.adminFails(method, plausibleRequests[method], "NO_CREDENTIALS")
	}

	// Another right admits callers without credentials, but List still shows them only routes.
	anonymous.grant("Pub Topic:logs")
	c.call(0, 105, nil, "")
	for _, code := range []int32{202, 351, 30} {
		c.says(c.call(16, code, nil, ""), "account=anonymous")
	}
	r.adminFails("GetTopicSize", `name:"$"`, "ACCESS_DENIED")
}

func TestADeniedRouteSuggestsNoRightToSend(t *testing.T) {
	t.Parallel()
	user := newLoneRig(t, authz.Enforce).may()
	user.classic().call(16, 105, nil, "")
	user.expect(v2.Code_FORBIDDEN)(user.queryRoute())
	user.awaitCommands(user.named("tandemctl rights grant " + user.account.key + " --action List --resource Topic:$"))
	user.grant(sub)
	user.awaitCommands()
}

// The Go client's pull consumer sends such pulls, unless its application sets a size.
func TestAPullForZeroMessagesGetsOne(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic()
	c.put("x")
	if got := c.records(c.call(0, 11, with(pullFields(0, long), "maxMsgNums", "0"), "")); len(got) != 1 {
		t.Errorf("got %d messages", len(got))
	}
}
