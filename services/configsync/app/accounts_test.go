package app

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/configsync/internal/accounts"
	"github.com/tandemlog/tandem/services/internal/rights/follow"
)

// keyed are nodes with one cluster key.
type keyed struct {
	t    *testing.T
	file string
	root grpcx.Credentials
}

func newKeyed(t *testing.T) *keyed {
	t.Parallel()
	k := &keyed{t: t, file: filepath.Join(t.TempDir(), "cluster.key")}
	k.setKeys(rights.NewKey())
	return k
}

func (k *keyed) setKeys(keys ...string) {
	k.t.Helper()
	err := errors.Join(os.WriteFile(k.file+".new", []byte(strings.Join(keys, "\n")), 0o600),
		os.Rename(k.file+".new", k.file))
	parsed, readErr := authz.ReadKeys(k.file)
	if err != nil || readErr != nil {
		k.t.Fatal(err, readErr)
	}
	k.root = authz.Root(parsed)
}

// group starts a master and slaves that enforce rights.
func (k *keyed) group(slaves int, change ...func(*Config)) []*node {
	nodes := group(k.t, slaves, append(change, func(c *Config) {
		c.Rights.Mode, c.Rights.KeyFile, c.StartWait = authz.Enforce, k.file, 100*time.Millisecond
	})...)
	for _, n := range nodes {
		n.start()
	}
	return nodes
}

func (n *node) rightsAs(who grpcx.Credentials) *config.Rights {
	n.t.Helper()
	c, err := config.Dial(config.Options{
		Addresses: []string{n.cfg.Listen}, Credentials: who, Timeout: patience,
		TryTimeout: patience,
	})
	testkit.Must(n.t, err)
	n.t.Cleanup(func() { _ = c.Close() })
	return c.Rights()
}

func secretOf(name string) string { return "secret-of-" + name }

func creation(name string, super bool) *config.RightsChange {
	create := &configsyncv1.CreateAccount{Secret: secretOf(name), Account: &config.Account{Super: super}}
	return &config.RightsChange{Account: name, Change: &configsyncv1.RightsChange_Create{Create: create}}
}

func pubOnOrders(name string, granted bool) *config.RightsChange {
	rules := &configsyncv1.Rules{Rules: []*config.Rule{{Resource: "Topic:orders", Actions: []string{"Pub"}}}}
	if granted {
		return &config.RightsChange{Account: name, Change: &configsyncv1.RightsChange_Grant{Grant: rules}}
	}
	return &config.RightsChange{Account: name, Change: &configsyncv1.RightsChange_Revoke{Revoke: rules}}
}

func (k *keyed) change(n *node, changes ...*config.RightsChange) {
	k.t.Helper()
	if _, err := n.rightsAs(k.root).Change(k.t.Context(),
		&configsyncv1.ChangeRightsRequest{Changes: changes}); err != nil {
		k.t.Fatal(err)
	}
}

// refused sends a change, without the client's repeats, until it fails with the wanted error. It must never succeed.
func (k *keyed) refused(n *node, want error, changes ...*config.RightsChange) {
	k.t.Helper()
	conn, err := grpcx.Dial(n.cfg.Listen, grpcx.ClientOptions{Credentials: k.root})
	testkit.Must(k.t, err)
	defer conn.Close()
	until(k.t, want.Error(), func(ctx context.Context) (bool, string) {
		ctx, cancel := context.WithTimeout(ctx, 1500*time.Millisecond)
		defer cancel()
		_, err := configsyncv1.NewRightsServiceClient(conn).ChangeRights(ctx,
			&configsyncv1.ChangeRightsRequest{Changes: changes})
		if err == nil {
			k.t.Fatalf("the change was confirmed; want %v", want)
		}
		return errors.Is(err, want), err.Error()
	})
}

// accountsOf lists the accounts of a node, each with the number of its rules.
func accountsOf(n *node) string {
	var all []string
	if d := n.app.rights.Document(); d != nil {
		for _, a := range d.Accounts {
			all = append(all, fmt.Sprintf("%s:%d", a.Name, len(a.Rules)))
		}
	}
	return strings.Join(all, " ")
}

func haveAccounts(t *testing.T, want string, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		until(t, fmt.Sprintf("%q at node %d", want, n.cfg.BrokerID), func(context.Context) (bool, string) {
			return accountsOf(n) == want, accountsOf(n)
		})
	}
}

func (n *node) reports(problem *errdefs.Error) {
	n.t.Helper()
	until(n.t, problem.Reason, func(context.Context) (bool, string) {
		return strings.Contains(n.log.String(), "reason="+problem.Reason) &&
			n.app.rights.Status().GetProblem() != "", n.log.Tail()
	})
}

func (n *node) startAs(role string, epoch int64) *node {
	n.cfg.BrokerRole, n.cfg.Epoch = role, epoch
	return n.start()
}

func (n *node) rightsCopy() string {
	return filepath.Join(n.cfg.StorePathRootDir, "config", "tandem", follow.CopyName)
}

func (k *keyed) export(n *node) []byte {
	k.t.Helper()
	data, err := n.rightsAs(k.root).Export(k.t.Context())
	testkit.Must(k.t, err)
	return data
}

func (k *keyed) restore(n *node, export []byte) {
	k.t.Helper()
	if _, err := n.rightsAs(k.root).Import(k.t.Context(),
		&configsyncv1.ImportRightsRequest{Document: export, Replace: true}); err != nil {
		k.t.Fatal(err)
	}
}

func TestAccountsOfANewLeaderAreTheNewestOfItsPeers(t *testing.T) {
	k := newKeyed(t)
	nodes := k.group(2)
	k.change(nodes[0], creation("app", false), pubOnOrders("app", true))
	haveAccounts(t, "app:1", nodes...)
	nodes[2].halt()
	k.change(nodes[0], pubOnOrders("app", false), creation("late", false))
	nodes[0].halt()
	nodes[1].halt()

	nodes[2].startAs(asyncMaster, 2)
	k.refused(nodes[2], accounts.ErrPeersMissing, creation("next", false))
	if got := accountsOf(nodes[2]); got != "app:1" {
		t.Fatalf("the node that was away has %q", got)
	}
	nodes[1].start()
	k.change(nodes[2], creation("next", false))
	haveAccounts(t, "app:0 late:0 next:0", nodes[1], nodes[2], nodes[0].startAs(slave, 1))
}

// fullForRights is a disk that has no room for the copy of the accounts.
type fullForRights struct {
	vfs.FS
	full atomic.Bool
}

func (f *fullForRights) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if f.full.Load() && flag&os.O_CREATE != 0 && strings.HasPrefix(filepath.Base(name), follow.CopyName) {
		return nil, &fs.PathError{Op: "open", Path: name, Err: vfs.ErrNoSpace}
	}
	return f.FS.OpenFile(name, flag, perm)
}

func TestAccountsAreConfirmedOnlyWhenAPeerHasSavedThem(t *testing.T) {
	k := newKeyed(t)
	nodes := k.group(2)
	k.change(nodes[0], creation("app", false), pubOnOrders("app", true))
	haveAccounts(t, "app:1", nodes...)
	nodes[1].halt()
	nodes[2].halt()
	disk := &fullForRights{FS: vfs.OS()}
	disk.full.Store(true)
	nodes[1].fs = disk
	nodes[1].start()

	k.refused(nodes[0], accounts.ErrNotConfirmed, pubOnOrders("app", false))
	haveAccounts(t, "app:0", nodes[0], nodes[1]) // the revocation holds all the same
	k.refused(nodes[0], accounts.ErrNotConfirmed, pubOnOrders("app", false))
	nodes[1].reports(follow.ErrUnsaved)
	disk.full.Store(false)
	k.change(nodes[0], pubOnOrders("app", false))

	// A change that only the old master has is not confirmed, and replaces nothing of the new one.
	nodes[1].halt()
	k.refused(nodes[0], accounts.ErrNotConfirmed, creation("lost", false), creation("lost2", false))
	nodes[0].halt()
	nodes[2].start()
	k.change(nodes[1].startAs(asyncMaster, 2), pubOnOrders("app", false))
	haveAccounts(t, "app:0", nodes[0].startAs(slave, 1), nodes[1], nodes[2])
}

func TestAccountsInADamagedOrMissingFileAreNotReplacedByNone(t *testing.T) {
	k := newKeyed(t)
	nodes := k.group(1)
	k.change(nodes[0], creation("app", false), pubOnOrders("app", true))
	export, id := k.export(nodes[0]), nodes[0].app.rights.Document().Version.ID
	damage := func(n *node) { // it stays valid JSON
		if err := os.WriteFile(n.rightsCopy(), []byte(strings.Replace(string(export), "orders", "others", 1)),
			0o600); err != nil {
			t.Fatal(err)
		}
	}
	nodes[0].halt()
	nodes[1].halt()
	if err := os.Remove(nodes[0].rightsCopy()); err != nil {
		t.Fatal(err)
	}
	k.refused(nodes[0].start(), accounts.ErrPeersMissing, creation("first", true))
	if _, err := nodes[0].rightsAs(nil).WhoAmI(t.Context()); !errors.Is(err, rights.ErrNotLoaded) {
		t.Errorf("without the file: %v", err)
	}
	haveAccounts(t, "app:1", nodes[1].start(), nodes[0])

	nodes[0].halt()
	nodes[1].halt()
	damage(nodes[0])
	damage(nodes[1])
	nodes[1].start()
	k.refused(nodes[0].start(), accounts.ErrLost, creation("first", true))
	nodes[0].reports(follow.ErrCopyDamaged)
	for _, who := range []grpcx.Credentials{nil, authz.Account("app", secretOf("app"))} {
		if _, err := nodes[0].rightsAs(who).WhoAmI(t.Context()); !errors.Is(err, rights.ErrNotLoaded) {
			t.Errorf("with a damaged file: %v", err)
		}
	}
	k.restore(nodes[0], export)
	haveAccounts(t, "app:1", nodes...)
	if got := nodes[1].app.rights.Document().Version.ID; got != id {
		t.Errorf("the id is %s, and was %s", got, id)
	}
}

// named makes a node one of a broker group that follows these nodes.
func named(broker string, home ...*node) func(*Config) {
	return func(c *Config) {
		c.BrokerName = broker
		for _, n := range home {
			c.Rights.Home = append(c.Rights.Home, n.cfg.Listen)
		}
	}
}

func TestAccountsOfTwoBrokerGroups(t *testing.T) {
	k := newKeyed(t)
	a := k.group(1, named("a"))
	b := k.group(0, named("b", a[1]))[0] // it learns of the leader from that slave
	k.change(b, creation("admin", true))
	admin := b.rightsAs(authz.Account("admin", secretOf("admin")))
	haveAccounts(t, "admin:0", b)
	req := &configsyncv1.ChangeRightsRequest{Changes: []*config.RightsChange{
		creation("app", false),
		pubOnOrders("app", true),
	}}
	if _, err := admin.Change(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	haveAccounts(t, "admin:0 app:1", a[0], a[1], b)
	if log := a[0].log.String(); !strings.Contains(log, "event=change account=admin address=127.0.0.1:") ||
		!strings.Contains(log, `change="grant to app [allow Pub on Topic:orders]"`) {
		t.Errorf("the home does not name who has changed what:\n%s", a[0].log.Tail())
	}
	req.OnBehalfOf = &configsyncv1.Actor{Account: "another"}
	if _, err := admin.Change(t.Context(), req); !errors.Is(err, rights.ErrDenied) {
		t.Errorf("an account names another as the actor: %v", err)
	}

	b.halt()
	b.cfg.Rights.Home = nil
	k.refused(b.start(), accounts.ErrOtherHome, creation("split", false))
	b.reports(accounts.ErrOtherHome)

	// An import moves the home, although the epochs of b are not above those of a.
	export := k.export(a[0])
	k.change(a[0], creation("unexported", false))
	for _, n := range a {
		n.halt()
		n.cfg.Rights.Home = []string{b.cfg.Listen}
	}
	k.restore(b, export)
	a[1].start()
	k.change(a[0].start(), pubOnOrders("app", false))
	haveAccounts(t, "admin:0 app:0", a[0], a[1], b)
}

func TestAccountsOfAnOlderVersionOrAnotherOriginAreNotTaken(t *testing.T) {
	k := newKeyed(t)
	a := k.group(0, named("a"))[0]
	b := k.group(0, named("b", a))[0]
	k.change(a, creation("app", false), pubOnOrders("app", true))
	backup := k.export(a)
	k.change(a, pubOnOrders("app", false))
	haveAccounts(t, "app:0", b)
	a.halt()
	if err := os.WriteFile(a.rightsCopy(), backup, 0o600); err != nil {
		t.Fatal(err)
	}
	a.start()
	b.reports(follow.ErrOlder)
	k.refused(a, follow.ErrOlder, creation("unseen", false))
	k.restore(a, k.export(b))
	k.change(a, creation("seen", false))
	haveAccounts(t, "app:0 seen:0", a, b)

	b.halt()
	a.halt()
	if err := os.Remove(a.rightsCopy()); err != nil {
		t.Fatal(err)
	}
	k.change(a.start(), creation("other", false))
	b.start().reports(follow.ErrOtherID)
	haveAccounts(t, "app:0 seen:0", b)
}

func TestAccountsDuringRotationsOfKeyAndSecret(t *testing.T) {
	k := newKeyed(t)
	oldKey, newKey := rights.NewKey(), rights.NewKey()
	k.setKeys(oldKey)
	nodes := k.group(1)
	k.change(nodes[0], creation("app", false))
	callers := map[string]*config.Rights{} // by secret; each has a connection until the test ends
	works := func(secret string) bool {
		if callers[secret] == nil {
			callers[secret] = nodes[1].rightsAs(authz.Account("app", secret))
		}
		_, err := callers[secret].WhoAmI(t.Context())
		return err == nil
	}
	rotate := func(s *configsyncv1.SetSecret) {
		k.change(nodes[1], &config.RightsChange{Account: "app", Change: &configsyncv1.RightsChange_SetSecret{SetSecret: s}})
	}
	rotate(&configsyncv1.SetSecret{Secret: "second-secret", KeepPrevious: true})
	for _, keys := range [][]string{{oldKey, newKey}, {newKey, oldKey}, {newKey}} {
		k.setKeys(keys...)
		want, _ := authz.ReadKeys(k.file)
		for _, n := range nodes {
			root := n.rightsAs(k.root)
			until(t, "the keys, and secrets sealed with the first", func(ctx context.Context) (bool, string) {
				if !works(secretOf("app")) || !works("second-secret") {
					t.Fatalf("a secret fails with %d keys", len(keys))
				}
				loaded := fmt.Sprint(n.app.rights.Keys()) == fmt.Sprint(want) // first, so that the answer is about these
				resp, err := root.Processes(ctx, n.cfg.Listen, false)
				return loaded && err == nil && !resp.GetSealedWithOtherKey(), fmt.Sprint(err)
			})
		}
	}
	rotate(&configsyncv1.SetSecret{
		Secret: "third-secret", KeepPrevious: true,
		Overlap: durationpb.New(50 * time.Millisecond),
	})
	until(t, "the end of the overlap", func(context.Context) (bool, string) { return !works("second-secret"), "" })
	if works(secretOf("app")) || !works("third-secret") {
		t.Error("only the third secret should work")
	}
	for _, n := range nodes {
		n.halt()
		text := n.log.String()
		_ = filepath.WalkDir(n.cfg.StorePathRootDir, func(name string, _ fs.DirEntry, _ error) error {
			data, _ := os.ReadFile(name)
			text += string(data)
			return nil
		})
		for _, secret := range []string{
			secretOf("app"), "second-secret", "third-secret", oldKey, newKey,
			k.root.Token()[6:],
		} {
			if strings.Contains(text, secret) || !strings.Contains(text, `"name":"app"`) {
				t.Errorf("node %d has %s in clear, or has not saved the account", n.cfg.BrokerID, secret)
			}
		}
	}
}

func TestAccountsAreNotConfirmedByACopyOfAPeer(t *testing.T) {
	k := newKeyed(t)
	nodes := k.group(2)
	k.change(nodes[0], creation("app", false))
	haveAccounts(t, "app:0", nodes...)
	nodes[1].halt()
	nodes[2].halt()
	clone := nodes[1]
	clone.cfg.Advertise, clone.cfg.Listen = clone.cfg.Listen, servicetest.FreeAddr(t)
	clone.start()

	k.refused(nodes[0], accounts.ErrNotConfirmed, pubOnOrders("app", true))
	haveAccounts(t, "app:1", clone)
	k.refused(nodes[0], accounts.ErrNotConfirmed, pubOnOrders("app", true))
}
