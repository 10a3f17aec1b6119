package access

import (
	"crypto/hmac"
	"crypto/sha1"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

func open(t *testing.T, mode string) (*Gate, *Authenticator) {
	file := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, []byte(rights.NewKey()), 0o600); err != nil {
		t.Fatal(err)
	}
	guard, err := authz.Open(authz.Options{Section: authz.Section{Mode: mode, KeyFile: file}})
	if err != nil {
		t.Fatal(err)
	}
	g := &Gate{Guard: guard}
	return g, g.NewAuthenticator(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}, nil)
}

// install makes one account the only one. Its last secret is the present one.
func (g *Gate) install(name string, secrets ...string) {
	a := rights.Account{Name: name, Rules: []rights.Rule{{Resource: rights.Topic("t"), Actions: rights.Pub}}}
	for _, secret := range secrets {
		a.SetSecret(g.Keys(), secret, true, time.Time{})
	}
	g.Install(&rights.Document{Accounts: []rights.Account{a}})
}

func (p *Authenticator) signedBy(name, secret string) Caller {
	mac := hmac.New(sha1.New, []byte(secret))
	mac.Write([]byte("now"))
	return p.GRPCCaller("test", fmt.Sprintf("MQv2-HMAC-SHA1 Credential=%s, Signature=%x", name, mac.Sum(nil)), "now")
}

func expect(t *testing.T, what string, c Caller, want error) {
	t.Helper()
	if err := c.Authenticate(); !errors.Is(err, want) || c.IsRevoked() != (want != nil) {
		t.Errorf("%s: %v, gone %v; want %v", what, err, c.IsRevoked(), want)
	}
}

func TestACallerLastsAsLongAsItsSecret(t *testing.T) {
	g, p := open(t, authz.Enforce)
	expect(t, "without a document", p.signedBy("app", "old"), rights.ErrNotLoaded)
	g.install("app", "old")
	before, early := p.signedBy("app", "old"), p.signedBy("app", "new")
	g.install("app", "old", "new")
	expect(t, "the old secret in a rotation", before, nil)
	expect(t, "a request that was wrong when it came", early, rights.ErrBadCredentials)
	after := p.signedBy("app", "new")
	g.install("app", "new")
	expect(t, "the old secret afterwards", before, rights.ErrBadCredentials)
	expect(t, "the new secret", after, nil)
	g.install("other", "new")
	expect(t, "a deleted account", after, rights.ErrBadCredentials)
}

func TestOnlyACallerWithoutCredentialsIsAnonymous(t *testing.T) {
	g, p := open(t, authz.Enforce)
	g.install("app", "secret")
	expect(t, "without the account", p.signedBy("", ""), rights.ErrNoCredentials)
	g.install(rights.Anonymous)
	expect(t, "empty keys", p.signedBy("", ""), nil)
	expect(t, "no fields", p.ClassicCaller("test", &frame.Command{}, nil), nil)
	expect(t, "an unknown account", p.signedBy("app", "secret"), rights.ErrBadCredentials)
	expect(t, "an account without a secret", p.signedBy(rights.Anonymous, ""), rights.ErrBadCredentials)
	keyOnly := &frame.Command{Fields: map[string]string{"AccessKey": "app"}}
	expect(t, "no signature", p.ClassicCaller("test", keyOnly, nil), errBadSignature)
}

func TestNoAccountCanNameAnothersClient(t *testing.T) {
	g, p := open(t, authz.Audit)
	g.install(rights.Anonymous)
	early := p.signedBy("app", "secret").AccountScopedID("c")
	long, seen := strings.Repeat("c", maxClientIDLength), map[string]bool{}
	for _, id := range []string{
		early, p.signedBy("", "").AccountScopedID("app/c"), p.signedBy("", "").AccountScopedID("c"),
		p.signedBy("ap", "").AccountScopedID("p/c"),
		p.signedBy("app", "").AccountScopedID(long), p.signedBy("other", "").AccountScopedID(long),
	} {
		if seen[id] || len(id) > maxClientIDLength {
			t.Errorf("%s is taken, or too long", id)
		}
		seen[id] = true
	}
	g.install("app", "secret")
	if late := p.signedBy("app", "secret").AccountScopedID("c"); late != early ||
		(Caller{}).AccountScopedID("c") != "c" {
		t.Errorf("%s before the account was created, and %s afterwards", early, late)
	}
}

// The id is stored with half messages and requests, where their consumers read it.
func TestASecretInPlaceOfTheKeyStaysOutOfTheClientsID(t *testing.T) {
	g, p := open(t, authz.Audit)
	g.install("app", "s3cret")
	if id := p.signedBy("s3cret", "app").AccountScopedID("c"); strings.Contains(id, "s3cret") {
		t.Errorf("the id is %s", id)
	}
}
