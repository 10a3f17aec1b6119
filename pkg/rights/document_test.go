package rights

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

func sample(keys *Keys) *Document {
	admin, app := Account{Name: "admin", Super: true}, Account{Name: "app", Certificates: []string{"app.example"}}
	admin.SetSecret(keys, "admin-secret", false, time.Time{})
	app.SetSecret(keys, "app-secret", false, time.Time{})
	app.SetRule(Rule{Resource: Topic("orders*"), Actions: Pub | Sub, Sources: must(ParseSources("10.0.0.0/8"))})
	return &Document{Version: Version{ID: "x", Epoch: 1, Counter: 2}, Accounts: []Account{admin, app}}
}

func keysOf(lines ...string) *Keys { return must(ParseKeys([]byte(strings.Join(lines, "\n")))) }

func change(t *testing.T, d *Document, name string, edit func(*Account)) *Document {
	t.Helper()
	next, _, err := d.Change(func(d *Document) error { edit(must(d.Account(name))); return nil })
	if err != nil {
		t.Fatal(err)
	}
	return next
}

func TestWhoIsTheCaller(t *testing.T) {
	keys := keysOf(NewKey())
	loaded, empty := Compile(sample(keys), keys), Compile(nil, keys)
	disabled := Compile(change(t, sample(keys), "app", func(a *Account) { a.Disabled = true }), keys)
	for _, c := range []struct {
		snapshot    *Snapshot
		token, name string
		err         error
	}{
		{loaded, Token("app", "app-secret"), "app", nil},
		{loaded, Token("app", "wrong"), "", ErrBadCredentials},
		{loaded, Token("other", "app-secret"), "", ErrBadCredentials},
		{loaded, "", "", ErrBadCredentials},
		{disabled, Token("app", "app-secret"), "", ErrBadCredentials},
		{loaded, keysOf(NewKey()).NodeToken(), "", ErrWrongKey},
		{loaded, strings.Replace(keys.RootToken(), RootName, NodeName, 1), "", ErrWrongKey},
		{empty, keys.NodeToken(), NodeName, nil},
		{empty, keys.RootToken(), RootName, nil},
		{empty, Token("app", "app-secret"), "", ErrNotLoaded},
	} {
		if id, err := c.snapshot.ByToken(c.token); !errors.Is(err, c.err) || err == nil && id.Name() != c.name {
			t.Errorf("%s: %v, %v", c.token, id, err)
		}
	}
	if id, err := loaded.WithoutToken("x", "app.example"); err != nil || id.Name() != "app" {
		t.Errorf("by certificate: %v, %v", id, err)
	}
}

func TestTheCertificateOfADisabledAccountSelectsNoOther(t *testing.T) {
	s := Compile(&Document{Accounts: []Account{
		{Name: Anonymous, Rules: []Rule{{Actions: Pub}}},
		{Name: "app", Disabled: true, Certificates: []string{"app.example"}},
		{Name: "team", Certificates: []string{"team.example"}},
	}}, keysOf(NewKey()))
	for _, names := range [][]string{{"app.example"}, {"app.example", "team.example"}} {
		if id, err := s.WithoutToken(names...); !errors.Is(err, ErrBadCredentials) {
			t.Errorf("%v: %v, %v", names, id, err)
		}
	}
	if id, err := s.WithoutToken("other.example"); err != nil || id.Name() != Anonymous {
		t.Errorf("a certificate of no account: %v, %v", id, err)
	}
}

func TestRotationOfASecret(t *testing.T) {
	keys, end := keysOf(NewKey()), time.Unix(1000, 0)
	d := sample(keys)
	for range 2 { // A repeat keeps the old secret.
		d = change(t, d, "app", func(a *Account) { a.SetSecret(keys, "next", true, end) })
	}
	for _, now := range []time.Time{end.Add(-time.Second), end} {
		s := compile(d, keys, now) // no leader has ended the overlap yet
		_, oldErr := s.ByToken(Token("app", "app-secret"))
		if _, err := s.ByToken(Token("app", "next")); err != nil || (oldErr == nil) != now.Before(end) {
			t.Errorf("at %v: new %v, old %v", now, err, oldErr)
		}
		d.Expire(now)
		if s.Outdated(now) || s.Outdated(end) != now.Before(end) ||
			(d.Accounts[1].OldSecret == nil) == now.Before(end) {
			t.Errorf("at %v the snapshot lasts until %v, and the account is %+v", now, s.until, d.Accounts[1])
		}
	}
}

func TestRotationOfTheKey(t *testing.T) {
	oldKey, newKey := NewKey(), NewKey()
	d := sample(keysOf(oldKey))
	if got := Compile(d, keysOf(newKey)).Unreadable(); len(got) != 2 {
		t.Errorf("unreadable before the rotation: %v", got)
	}
	for _, want := range []bool{true, false} {
		var changed bool
		if d, changed, _ = d.Change(func(d *Document) error { d.Reseal(keysOf(newKey, oldKey)); return nil }); changed != want {
			t.Errorf("changed: %v", changed)
		}
	}
	if _, err := Compile(d, keysOf(newKey)).ByToken(Token("app", "app-secret")); err != nil {
		t.Error(err)
	}
	if _, ok := keysOf(newKey).Unseal("admin", d.Accounts[1].Secret); ok {
		t.Error("a secret opens for another account")
	}
}

func TestChangeKeepsAnAdminAndTheOriginal(t *testing.T) {
	d := sample(keysOf(NewKey()))
	before := d.Encode()
	for name, edit := range map[string]func(*Document){
		"remove":  func(d *Document) { d.Remove("admin") },
		"disable": func(d *Document) { d.Accounts[0].Disabled = true },
		"demote":  func(d *Document) { d.Accounts[0].Super = false },
	} {
		if _, _, err := d.Change(func(d *Document) error { edit(d); return nil }); !errors.Is(err, ErrLastAdmin) {
			t.Errorf("%s: %v", name, err)
		}
	}
	next := change(t, d, "app", func(a *Account) { a.Revoke(false, Topic("orders*"), Pub) })
	if got := next.Accounts[1].Rules[0].String(); got != "allow Sub on Topic:orders* from 10.0.0.0/8" {
		t.Error(got)
	}
	if err := next.Accounts[1].Grant(Rule{Resource: Topic("orders*"), Actions: Pub}); !errors.Is(err, ErrRuleConflict) {
		t.Errorf("a grant for other sources: %v", err)
	}
	if !bytes.Equal(before, d.Encode()) {
		t.Error("the original has changed")
	}
}

func TestNothingShowsASecret(t *testing.T) {
	keys := keysOf(NewKey())
	id := must(Compile(sample(keys), keys).ByName("app"))
	if got, want := fmt.Sprintf("%+v %#v %v", id, *id, keys), fmt.Sprint("app app ", keys.IDs()); got != want {
		t.Error(got)
	}
	if bytes.Contains(sample(keys).Encode(), []byte("app-secret")) {
		t.Error("the document has a secret in clear")
	}
}

func TestKeyFilesAsPeopleSaveThem(t *testing.T) {
	key := NewKey()
	wide := "\xff\xfe" + strings.Join(strings.Split(key, ""), "\x00") + "\x00"
	for _, file := range []string{
		"\ufeff" + key + "\r\n", "# new\r " + strings.ToUpper(key) + " \r\r", "# joined\n\ufeff" + key, wide,
	} {
		if got := keysOf(file).IDs(); !reflect.DeepEqual(got, keysOf(key).IDs()) {
			t.Errorf("%q: %v", file, got)
		}
	}
	if _, err := ParseKeys([]byte("\n" + key[:62])); err == nil || !strings.Contains(err.Error(), "line 2") ||
		strings.Contains(err.Error(), key[:8]) {
		t.Errorf("a short key: %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	keys := keysOf(NewKey())
	f.Add(sample(keys).Encode())
	f.Add([]byte(`{"format":1,"accounts":[{"name":"a","rules":[{"resource":"*","actions":"all","sources":["::1/128"]}]}]}`))
	f.Add([]byte(`null`))
	f.Fuzz(func(t *testing.T, data []byte) {
		d, err := Decode(data)
		if err != nil {
			return
		}
		Compile(d, keys)
		if again, err := Decode(d.Encode()); err != nil || !bytes.Equal(again.Encode(), d.Encode()) {
			t.Fatalf("%s: %v", d.Encode(), err)
		}
	})
}

func FuzzParseRule(f *testing.F) {
	f.Add("topic:a*", "pub|SUB", "10.0.0.1/8")
	f.Add("*", "All", "::ffff:1.2.3.4")
	f.Fuzz(func(t *testing.T, resource, actions, source string) {
		if r, err := ParseResource(resource); err == nil && must(ParseResource(r.String())) != r {
			t.Errorf("resource %q", resource)
		}
		if a, err := ParseActions(actions); err == nil && must(ParseActions(a.String())) != a {
			t.Errorf("actions %q", actions)
		}
		if s, err := ParseSources(source); err == nil && must(ParseSources(s[0].String()))[0] != s[0] {
			t.Errorf("source %q", source)
		}
	})
}
