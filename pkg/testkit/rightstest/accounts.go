package rightstest

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
)

// Admin is the Super account of every document.
const Admin = "admin"

// Cluster has a cluster key in a file.
type Cluster struct {
	Key, KeyFile string
	Keys         *rights.Keys

	t       testing.TB
	counter uint64
}

// New draws a key.
func New(t testing.TB) *Cluster {
	t.Helper()
	c := &Cluster{t: t, Key: rights.NewKey(), KeyFile: filepath.Join(t.TempDir(), "cluster.key")}
	err := os.WriteFile(c.KeyFile, []byte(c.Key+"\n"), 0o600)
	if err == nil {
		c.Keys, err = authz.ReadKeys(c.KeyFile)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// List replaces the key file by one with these keys, and returns their ids. Key and Keys stay as they are.
func (c *Cluster) List(keys ...string) []string {
	c.t.Helper()
	file, next := []byte(strings.Join(keys, "\n")+"\n"), c.KeyFile+".new"
	parsed, err := rights.ParseKeys(file)
	if err = errors.Join(err, os.WriteFile(next, file, 0o600), os.Rename(next, c.KeyFile)); err != nil {
		c.t.Fatal(err)
	}
	return parsed.IDs()
}

// Section is the configuration of a process of the cluster.
func (c *Cluster) Section(mode string) authz.Section {
	return authz.Section{Mode: mode, KeyFile: c.KeyFile}
}

// SecretPrefix begins the secret of every account; its name follows.
const SecretPrefix = "s3cret-of-"

// As returns the credentials of an account.
func As(name string) grpcx.Credentials { return authz.Account(name, SecretPrefix+name) }

// Account makes an account with rules such as "Pub,Sub Topic:orders" and "deny All Group:*".
func (c *Cluster) Account(name string, rules ...string) rights.Account {
	c.t.Helper()
	a := rights.Account{Name: name, Secret: c.Keys.Seal(name, SecretPrefix+name)}
	for _, text := range rules {
		text, deny := strings.CutPrefix(text, "deny ")
		actions, resource, _ := strings.Cut(text, " ")
		r := rights.Rule{Deny: deny}
		if err := r.Actions.UnmarshalText([]byte(actions)); err != nil {
			c.t.Fatal(err)
		}
		if err := r.Resource.UnmarshalText([]byte(resource)); err != nil {
			c.t.Fatal(err)
		}
		a.Rules = append(a.Rules, r)
	}
	return a
}

// Document returns the next version, with Admin and these accounts.
func (c *Cluster) Document(accounts ...rights.Account) *rights.Document {
	c.t.Helper()
	c.counter++
	admin := c.Account(Admin)
	admin.Super = true
	first := &rights.Document{Version: rights.Version{ID: "test", Epoch: 1, Counter: c.counter}}
	d, _, err := first.Change(func(d *rights.Document) error {
		d.Accounts = append([]rights.Account{admin}, accounts...)
		return nil
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return d
}
