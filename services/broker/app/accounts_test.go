package app

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// operator holds the cluster key.
type operator struct {
	t       *testing.T
	keyFile string
	cluster *admin.Cluster
}

func newOperator(t *testing.T) *operator {
	t.Parallel()
	return &operator{t: t, keyFile: write(t, "cluster.key", rights.NewKey())}
}

func (o *operator) start(dir string, args ...string) *child {
	return start(o.t, dir, append(args, "-set", "rights.mode=enforce", "-set", "rights.keyFile="+o.keyFile)...)
}

func (o *operator) open(addresses ...string) {
	o.t.Helper()
	keys, err := authz.ReadKeys(o.keyFile)
	if err == nil {
		options := admin.Options{Credentials: authz.Root(keys), Timeout: testkit.Patience, Patience: testkit.Patience}
		o.cluster, err = admin.Open(o.t.Context(), addresses, options)
	}
	testkit.Must(o.t, err)
	o.t.Cleanup(func() { _ = o.cluster.Close() })
}

func (o *operator) change(changes ...*config.RightsChange) error {
	r, err := o.cluster.Rights(o.t.Context())
	if err == nil {
		_, err = r.Change(o.t.Context(), &configsyncv1.ChangeRightsRequest{Changes: changes})
	}
	return err
}

func (o *operator) must(changes ...*config.RightsChange) {
	o.t.Helper()
	testkit.Must(o.t, o.change(changes...))
}

// agree waits until so many processes have one version of the accounts, and none has a problem.
func (o *operator) agree(processes int) {
	o.t.Helper()
	testkit.Eventually(o.t, "the same accounts everywhere", func() bool {
		s, err := o.cluster.RightsStatus(o.t.Context(), nil, false)
		return err == nil && s.Healthy() && len(s.Processes) == processes && !slices.ContainsFunc(s.Processes,
			func(p *config.ProcessRights) bool {
				return p.GetStatus().GetCounter() != s.Processes[0].GetStatus().GetCounter()
			})
	})
}

const producersSecret = "secret-of-the-producers"

func producer(name string) *config.RightsChange {
	a := &config.Account{Rules: []*config.Rule{{Resource: "Topic:orders", Actions: []string{"Pub", "Create"}}}}
	return &config.RightsChange{Account: name, Change: &configsyncv1.RightsChange_Create{
		Create: &configsyncv1.CreateAccount{Account: a, Secret: producersSecret},
	}}
}

func putAs(t *testing.T, account string, storages ...string) error {
	c, err := client.Dial(t.Context(), client.Options{
		Addresses: storages, Credentials: authz.Account(account, producersSecret), Timeout: testkit.Patience,
	})
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Producer(client.ProducerOptions{}).Put(t.Context(), &client.Message{Topic: "orders", Body: []byte("m")})
	return err
}

func TestAccountsAndRevocationsOutliveTheMaster(t *testing.T) {
	testmark.Heavy(t)
	o := newOperator(t)
	nodes := freeNodes(t, 3)
	file := write(t, "broker.yaml", "nodes: ["+strings.Join(nodes, ", ")+"]\n")
	dirs, all := []string{t.TempDir(), t.TempDir(), t.TempDir()}, make([]*child, 3)
	for i, entry := range nodes {
		all[i] = o.start(dirs[i], "-config", file, "-node", entry)
	}
	for _, b := range all {
		b.ready()
		testkit.Eventually(t, "the group to agree on its members",
			func() bool { return slices.Contains(b.messages(), "agreed members changed") })
	}
	o.open(nodes...)
	o.must(producer("former"))
	o.agree(9)
	// On a busy machine the master may change at any time, and for a moment there is none.
	testkit.Eventually(t, "a put of the former account", func() bool { return putAs(t, "former", nodes...) == nil })
	var master int
	testkit.Eventually(t, "a master", func() bool {
		master = slices.Index(nodes, o.cluster.Status(t.Context()).Brokers[0].Master)
		return master >= 0
	})
	rules := &configsyncv1.Rules{Rules: []*config.Rule{{Resource: "Topic:orders"}}}
	revoke := &configsyncv1.RightsChange_Revoke{Revoke: rules}
	o.must(&config.RightsChange{Account: "former", Change: revoke}, producer("last"))
	all[master].kill()

	testkit.Eventually(t, "a put of the last account", func() bool { return putAs(t, "last", nodes...) == nil })
	testkit.Eventually(t, "the denial of the revoked right", func() bool {
		err := putAs(t, "former", nodes...)
		if err == nil {
			t.Fatal("a put with the revoked right is stored")
		}
		return errors.Is(err, rights.ErrDenied)
	})
	o.must(producer("next"))
	logs := all[master].log.String()
	all[master] = o.start(dirs[master], "-config", file, "-node", nodes[master]).ready()
	testkit.Eventually(t, "the old master to have the new account", func() bool {
		saved, _ := os.ReadFile(filepath.Join(dirs[master], "data", "tandem", "rights"))
		return strings.Contains(string(saved), `"next"`)
	})
	for i, b := range all {
		b.kill()
		logs += b.log.String()
		_ = filepath.WalkDir(dirs[i], func(name string, _ fs.DirEntry, _ error) error {
			if data, _ := os.ReadFile(name); strings.Contains(string(data), producersSecret) {
				t.Errorf("%s has the secret", name)
			}
			return nil
		})
	}
	if strings.Contains(logs, producersSecret) {
		t.Error("a log has the secret")
	}
}

func TestAccountsOfAGroupThatLacksRightsHome(t *testing.T) {
	o := newOperator(t)
	nodes, dirB := freeNodes(t, 2), t.TempDir()
	first, _ := parseNode("", nodes[0])
	both := "proxy.storages=a/" + nodes[0] + ",b/" + nodes[1]
	argsB := []string{"-set", "brokerName=b", "-set", "storage.listen=" + nodes[1]}
	a := o.start(t.TempDir(), "-set", "brokerName=a", "-set", "storage.listen="+nodes[0], "-set", both)
	b := o.start(dirB, argsB...)
	for _, n := range []*child{a, b} {
		testkit.Eventually(t, "a warning", func() bool {
			return strings.Contains(n.log.String(), "reason=RIGHTS_SEVERAL_HOMES")
		})
	}
	o.open(a.endpoint)
	if err := o.change(producer("shop")); !errors.Is(err, admin.ErrSeveralHomes) {
		t.Errorf("the first account: %v", err)
	}
	testkit.Eventually(t, "the problem in the status", func() bool { // it is logged first
		return slices.ContainsFunc(o.cluster.Status(t.Context()).Problems, func(p admin.Problem) bool {
			return !p.Notice && strings.Contains(p.Reason, "set rights.home")
		})
	})

	b.kill()
	o.start(dirB, append(argsB, "-set", "rights.home="+first.address(toConfigSync))...).ready()
	testkit.Eventually(t, "the first account", func() bool { return o.change(producer("shop")) == nil })
	testkit.Eventually(t, "a put in the other group", func() bool { return putAs(t, "shop", nodes[1]) == nil })
}

func TestRightsStatusHasTheStandby(t *testing.T) {
	o, entries := newOperator(t), freeNodes(t, 2)
	file := write(t, "broker.yaml", "nodes: ["+entries[0]+"]\nstandby: ["+entries[1]+"]\n")
	o.start(t.TempDir(), "-config", file, "-node", entries[0]).ready()
	remote := o.start(t.TempDir(), "-config", file, "-node", entries[1])
	o.open(entries[0])
	o.agree(6)
	remote.kill()
	s, err := o.cluster.RightsStatus(t.Context(), nil, false)
	if err != nil || !slices.ContainsFunc(s.Problems, func(p admin.Problem) bool { return p.Address == entries[1] }) {
		t.Errorf("without the standby the status is %+v, %v", s, err)
	}
}
