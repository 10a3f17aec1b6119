package console

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// accounts stands for a cluster with rights. A view's picture is named after its credentials.
type accounts struct {
	mu      sync.Mutex
	secrets map[string]string // nil: rights are off
	views   []*view
}

func (a *accounts) start(login Login) *view {
	a.mu.Lock()
	defer a.mu.Unlock()
	ctx, stop := context.WithCancel(context.Background())
	v := newView(login)
	v.stop, v.ended, v.rightsOff = stop, ctx.Done(), a.secrets == nil
	if secret, ok := a.secrets[login.Account]; a.secrets != nil && (!ok || secret != login.Secret) {
		v.tryErr = errdefs.New(errdefs.Unauthenticated, "BAD_CREDENTIALS", "wrong")
		stop()
	}
	v.replication.Store((&replication{Name: "seen by " + login.Account + "/" + login.Secret}).blank(chip{}))
	close(v.tried)
	a.views = append(a.views, v)
	return v
}

func (a *accounts) running() (n int) {
	for _, v := range a.views {
		if !syncx.IsClosed(v.ended) {
			n++
		}
	}
	return n
}

// call makes a request that has come to 192.0.2.7. Headers are names and values.
func call(h http.Handler, method, target, form string, headers ...string) *httptest.ResponseRecorder {
	local := context.WithValue(context.Background(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP("192.0.2.7")})
	r := httptest.NewRequestWithContext(local, method, target, strings.NewReader(form))
	r.Host = "localhost:10980"
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
		if headers[i] == "Host" {
			r.Host = headers[i+1]
		}
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

const own = "http://localhost:10980"

func TestGuards(t *testing.T) {
	h := newServer(Options{Hosts: []string{"Tandem.Example"}}, new(accounts).start).handler()
	for _, c := range []struct {
		method, path, host, origin string
		want                       int
		says                       string
	}{
		{"GET", "/", "localhost:10980", "", 200, ""},
		{"GET", "/", "127.0.0.1:4000", "", 200, ""},
		{"GET", "/", "[::1]:10980", "", 200, ""},
		{"GET", "/", "192.0.2.7:10980", "", 200, ""},
		{"GET", "/", "tandem.example", "https://tandem.example", 200, ""},
		{"GET", "/", "192.0.2.8:10980", "", 403, "--host"},
		{"GET", "/", "other.example:10980", "", 403, "--host"},
		{"GET", "/", "localhost.other.example", "", 403, "--host"},
		{"GET", "/", "", "", 403, "--host"},
		{"GET", "/static/console.js", "other.example", "", 403, "--host"},
		{"GET", "/", "localhost:10980", "http://other.example", 403, "Origin"},
		{"POST", "/resend", "localhost:10980", "http://localhost:3000", 403, "Origin"},
		{"POST", "/resend", "localhost:10980", "null", 403, "Origin"},
		{"POST", "/resend", "localhost:10980", "", 403, "Origin"},
		{"POST", "/login", "localhost:10980", "http://other.example", 403, "Origin"},
		{"POST", "/resend", "localhost:10980", own, 403, "read-only"},
		{"GET", "/resend?group=g&all=1", "localhost:10980", "", 403, "read-only"},
		{"DELETE", "/resend", "localhost:10980", own, 405, ""},
		{"GET", "/logout", "localhost:10980", "", 404, "no such page"},
		{"GET", "/static/console.css", "localhost:10980", "", 200, "color-scheme"},
		{"GET", "/static/layout.html", "localhost:10980", "", 404, ""},
		{"GET", "/topics", "localhost:10980", "", 503, "not reached"},
	} {
		w := call(h, c.method, c.path, "", "Host", c.host, "Origin", c.origin)
		if w.Code != c.want || !strings.Contains(w.Body.String(), c.says) {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
		if got := w.Header().Get("Content-Security-Policy"); !strings.Contains(got, "default-src 'none'") ||
			strings.Contains(got, "unsafe") {
			t.Errorf("%+v: the policy is %q", c, got)
		}
	}
}

func logIn(t *testing.T, h http.Handler, account, secret string) (cookie string) {
	t.Helper()
	w := call(h, "POST", "/login", "account="+account+"&secret="+secret+"&next=/topics", "Origin", own)
	cookies := w.Result().Cookies()
	if w.Header().Get("Location") != "/topics" || len(cookies) != 1 || !cookies[0].HttpOnly ||
		cookies[0].SameSite != http.SameSiteStrictMode || strings.Contains(cookies[0].Value, secret) {
		t.Fatalf("login of %s: %d %v %s", account, w.Code, w.Header(), w.Body)
	}
	return cookies[0].Name + "=" + cookies[0].Value
}

func TestEachLoginHasItsOwnView(t *testing.T) {
	cluster := &accounts{secrets: map[string]string{"ann": "first", "bob": "bobs"}}
	s := newServer(Options{}, cluster.start)
	h := s.handler()
	sees := func(cookie, want string) {
		t.Helper()
		w := call(h, "GET", "/", "", "Cookie", cookie)
		if got := w.Header().Get("Location") + w.Body.String(); !strings.Contains(got, want) {
			t.Errorf("want %q, got %d %s", want, w.Code, got)
		}
	}
	const login = "/login?next="
	sees("", login)
	sees("tandem-session-10980=made-up", login)
	if w := call(h, "POST", "/login", "account=ann&secret=bobs", "Origin", own); w.Code != 403 ||
		len(w.Result().Cookies()) > 0 || strings.Contains(w.Body.String(), "bobs") {
		t.Errorf("a wrong secret: %d %s", w.Code, w.Body)
	}
	ann, again, bob := logIn(t, h, "ann", "first"), logIn(t, h, "ann", "first"), logIn(t, h, "bob", "bobs")
	cluster.secrets["ann"] = "second"
	rotated := logIn(t, h, "ann", "second")
	sees(ann, "seen by ann/first")
	sees(bob, "seen by bob/bobs")
	sees(rotated, "seen by ann/second")
	if n := cluster.running(); n != 3 {
		t.Errorf("%d views for 3 credentials", n)
	}
	call(h, "POST", "/logout", "", "Origin", own, "Cookie", ann)
	sees(ann, login)
	sees(again, "seen by ann/first")
	s.visitors.views[Login{"ann", "first"}].stop() // the cluster no longer takes that secret
	sees(again, login)
	sees(rotated, "seen by ann/second")
	s.visitors.sweep(time.Now().Add(sessionIdle + time.Second))
	sees(bob, login)
	if n := cluster.running() + len(s.visitors.views) + len(s.visitors.sessions); n != 0 {
		t.Errorf("%d views and sessions are left", n)
	}
	cluster.secrets = nil // rights are switched off
	call(h, "POST", "/login", "account=any&secret=any", "Origin", own)
	sees("", "seen by /")
}

func TestLoginsAreBounded(t *testing.T) {
	cluster := &accounts{secrets: map[string]string{}}
	s := newServer(Options{}, cluster.start)
	h := s.handler()
	for i := range maxViews + 1 {
		cluster.secrets[fmt.Sprint("a", i)] = "secret"
	}
	for i := range maxViews + maxSessions {
		logIn(t, h, fmt.Sprint("a", min(i, maxViews-1)), "secret")
	}
	w := call(h, "POST", "/login", fmt.Sprintf("account=a%d&secret=secret", maxViews), "Origin", own)
	if n := len(s.visitors.sessions); w.Code != 503 || cluster.running() != maxViews || n != maxViews-1+maxSessions {
		t.Errorf("status %d, %d views, %d sessions", w.Code, cluster.running(), n)
	}
}

func TestALoginLeadsOnlyToOwnPages(t *testing.T) {
	for next, want := range map[string]string{
		"/group?name=a%7Cb": "/group?name=a%7Cb", "": "/", "//other.example": "/", `/\other.example`: "/",
		"/\t/other.example": "/", "https://other.example": "/",
	} {
		if got := ownPath(next); got != want {
			t.Errorf("%q leads to %q", next, got)
		}
	}
}
