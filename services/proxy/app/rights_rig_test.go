package app

import (
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// login is an access key with its secret, or a token of Tandem's own clients. The zero value signs nothing.
type login struct{ key, secret, token string }

func (c login) sum(text string) []byte {
	mac := hmac.New(sha1.New, []byte(c.secret))
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

func (c login) headers() []string {
	const date = "20261226T120000Z"
	switch {
	case c.token != "":
		return []string{"authorization", "Bearer " + c.token}
	case c.key == "":
		return nil
	}
	return []string{
		"x-mq-date-time", date, "authorization",
		fmt.Sprintf("MQv2-HMAC-SHA1 Credential=%s, SignedHeaders=x-mq-date-time, Signature=%X", c.key, c.sum(date)),
	}
}

func (c login) sign(f fields, body string) {
	if c.token != "" {
		c.key, c.secret, _ = strings.Cut(c.token, ":")
	}
	if c.key == "" {
		return
	}
	f["AccessKey"] = c.key
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(f)) {
		text.WriteString(f[name])
	}
	f["Signature"] = base64.StdEncoding.EncodeToString(c.sum(text.String() + body))
}

// startSecured starts one node that enforces rights.
func startSecured(bin, dir string, form cluster.Form, settings ...string) (*cluster.Cluster, error) {
	l := cluster.NewLauncher(bin, dir)
	l.Form = form
	if err := l.Secure(cluster.Security{Rights: authz.Enforce}); err != nil {
		return nil, err
	}
	return l.Start(context.Background(), 1, append([]string{
		"autoCreateTopicEnable=false", "mappedFileSizeCommitLog=16MiB", "transactionCheckInterval=1s",
	}, settings...)...)
}

// secured is shared for the tests of rights.
var secured = sync.OnceValues(func() (_ *cluster.Cluster, err error) {
	guarded, err = startSecured(scratch, filepath.Join(scratch, "secured"), cluster.Services)
	return guarded, err
})

// newSecuredRig is newRig with rights enforced. Its client has no credentials.
func newSecuredRig(t testing.TB, kind string, changes ...func(*Config)) *rig {
	t.Helper()
	enforce := func(c *Config) { c.Rights.Mode, c.Rights.KeyFile = authz.Enforce, guarded.KeyFile() }
	return newRigAt(t, secured, kind, append([]func(*Config){enforce}, changes...)...)
}

// by returns the rig with other credentials.
func (r *rig) by(c login) *rig {
	other := *r
	other.account = c
	return &other
}

// on returns the rig with another topic and group.
func (r *rig) on(name string) *rig {
	other := *r
	other.name = &v2.Resource{Name: name}
	return &other
}

func (r *rig) node() *rig { return r.by(login{token: r.broker.Keys().NodeToken()}) }

// rules reads grants such as "Pub Topic:$", in which $ is the rig's name.
func (r *rig) rules(grants ...string) (all []*config.Rule) {
	for _, text := range grants {
		all = append(all, cluster.Grants(strings.ReplaceAll(text, "$", r.name.GetName()))...)
	}
	return all
}

// may returns the rig with a new account that has these grants. The grant "Super" makes it an admin.
func (r *rig) may(grants ...string) *rig {
	r.t.Helper()
	c := login{key: fmt.Sprint("account", serial.Add(1)), secret: "a secret"}
	account := &config.Account{Super: slices.Contains(grants, "Super")}
	if !account.GetSuper() {
		account.Rules = r.rules(grants...)
	}
	other := r.by(c)
	other.change(&config.RightsChange{
		Change: &configsyncv1.RightsChange_Create{Create: &configsyncv1.CreateAccount{Account: account, Secret: c.secret}},
	})
	return other
}

// change changes the rig's account, and waits until its proxy knows.
func (r *rig) change(change *config.RightsChange) {
	r.t.Helper()
	change.Account = r.account.key
	resp, err := r.broker.Config.Rights().Change(r.t.Context(),
		&configsyncv1.ChangeRightsRequest{Changes: []*config.RightsChange{change}})
	r.must(err)
	r.must(r.broker.Await(r.t.Context(), "the change at the proxy", func() bool {
		s, _ := authzv1.NewGuardServiceClient(r.conn).Status(r.node().ctx(), &authzv1.StatusRequest{})
		return s.GetStatus().GetCounter() >= resp.GetVersion().GetCounter()
	}))
}

func (r *rig) grant(grants ...string) {
	r.change(&config.RightsChange{
		Change: &configsyncv1.RightsChange_PutRules{PutRules: &configsyncv1.Rules{Rules: r.rules(grants...)}},
	})
}

func (r *rig) revoke(grants ...string) {
	r.change(&config.RightsChange{
		Change: &configsyncv1.RightsChange_Revoke{Revoke: &configsyncv1.Rules{Rules: r.rules(grants...)}},
	})
}

func (r *rig) update(u *configsyncv1.UpdateAccount) {
	r.change(&config.RightsChange{Change: &configsyncv1.RightsChange_Update{Update: u}})
}
