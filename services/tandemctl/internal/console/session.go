package console

import (
	"context"
	"crypto/rand"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

const (
	// A session ends after sessionIdle without a request, and after sessionLife in any case.
	sessionIdle, sessionLife = 30 * time.Minute, 12 * time.Hour
	// maxViews bounds the accounts that are logged in, each with its connections and samples.
	maxViews = 32
	// maxSessions bounds the sessions of one account: a further one ends the one that has been idle longest.
	maxSessions = 64
	// maxLogins bounds the logins that are being checked; further ones wait.
	maxLogins = 4
)

var errFull = errdefs.Newf(errdefs.ResourceExhausted, "TOO_MANY_ACCOUNTS", "%d accounts are logged in", maxViews).
	WithRemedy("try again later, or start another console")

// session is a browser that has logged in.
type session struct {
	view        *view
	began, used time.Time
}

// visitors knows which view a request gets. All methods may be called concurrently.
type visitors struct {
	start  func(Login) *view
	logins chan struct{} // has a token for each login that is being checked

	mu sync.Mutex // guards the following
	// anonymous is the view of all while rights are off. It ends when the cluster asks for credentials.
	anonymous *view
	// views are found by account and secret, so that an old secret never reaches what a new one has sampled.
	views    map[Login]*view
	sessions map[string]*session
}

func newVisitors(start func(Login) *view) *visitors {
	return &visitors{
		start: start, logins: make(chan struct{}, maxLogins), anonymous: start(Login{}),
		views: map[Login]*view{}, sessions: map[string]*session{},
	}
}

// viewOf returns the view of the session with this token; nil: the visitor has to log in.
func (vs *visitors) viewOf(token string, now time.Time) *view {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if s := vs.sessions[token]; s != nil && !s.over(now) {
		s.used = now
		return s.view
	}
	if !syncx.IsClosed(vs.anonymous.ended) {
		return vs.anonymous
	}
	return nil
}

func (s *session) over(now time.Time) bool {
	return syncx.IsClosed(s.view.ended) || now.Sub(s.used) > sessionIdle || now.Sub(s.began) > sessionLife
}

// logIn has the cluster check the credentials, and returns the token of a new session; "" if rights are off by now.
func (vs *visitors) logIn(ctx context.Context, login Login) (token string, _ error) {
	select {
	case vs.logins <- struct{}{}:
		defer func() { <-vs.logins }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	v := vs.start(login)
	<-v.tried
	if v.tryErr != nil {
		v.stop()
		return "", v.tryErr
	}
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if v.rightsOff {
		v.stop()
		vs.anonymous.stop()
		vs.anonymous = vs.start(Login{})
		return "", nil
	}
	return vs.admit(v, time.Now())
}

// admit makes a session of a new view, or of the one that its credentials have already. The caller holds the lock.
func (vs *visitors) admit(v *view, now time.Time) (token string, _ error) {
	vs.sweepLocked(now)
	if running := vs.views[v.login]; running != nil {
		v.stop()
		v = running
	} else if len(vs.views) >= maxViews {
		v.stop()
		return "", errFull
	}
	var idlest string
	var n int
	for token, s := range vs.sessions {
		if s.view != v {
			continue
		}
		n++
		if n == 1 || s.used.Before(vs.sessions[idlest].used) {
			idlest = token
		}
	}
	if n >= maxSessions {
		delete(vs.sessions, idlest)
	}
	token = rand.Text()
	vs.views[v.login], vs.sessions[token] = v, &session{view: v, began: now, used: now}
	return token, nil
}

func (vs *visitors) logOut(token string) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	delete(vs.sessions, token)
	vs.sweepLocked(time.Now())
}

func (vs *visitors) sweep(now time.Time) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	vs.sweepLocked(now)
}

// sweepLocked forgets the sessions that are over, and the credentials and samples of views without a session.
func (vs *visitors) sweepLocked(now time.Time) {
	used := map[*view]bool{}
	for token, s := range vs.sessions {
		if s.over(now) {
			delete(vs.sessions, token)
		} else {
			used[s.view] = true
		}
	}
	for login, v := range vs.views {
		if !used[v] {
			v.stop()
			delete(vs.views, login)
		}
	}
}

// cookieName has the port, as browsers share cookies among all ports of a host.
func cookieName(r *http.Request) string {
	_, port, _ := net.SplitHostPort(r.Host) // without one, the name ends with the dash
	return "tandem-session-" + port
}

func tokenOf(r *http.Request) string {
	if c, err := r.Cookie(cookieName(r)); err == nil {
		return c.Value
	}
	return ""
}

// setToken sets the session's cookie, or removes it for "".
func setToken(w http.ResponseWriter, r *http.Request, token string) {
	c := &http.Cookie{
		Name: cookieName(r), Value: token, Path: "/", HttpOnly: true, SameSite: http.SameSiteStrictMode,
		Secure: strings.HasPrefix(r.Header.Get("Origin"), "https:"), // also behind a reverse proxy that ends TLS
	}
	if token == "" {
		c.MaxAge = -1
	}
	http.SetCookie(w, c)
}

// loginForm is the body of the login page.
type loginForm struct {
	Account, Next string
	Notices       []notice
}

// ownPath returns next if it is a path on this site, else the path of the first page.
func ownPath(next string) string {
	if !strings.HasPrefix(next, "/") || strings.HasPrefix(next, "//") ||
		strings.ContainsFunc(next, func(r rune) bool { return r <= ' ' || r == '\\' }) {
		return "/"
	}
	return next
}

func (s *server) loginPage(w http.ResponseWriter, r *http.Request) {
	next := ownPath(r.FormValue("next"))
	if s.visitors.viewOf(tokenOf(r), time.Now()) != nil {
		http.Redirect(w, r, next, http.StatusSeeOther)
		return
	}
	s.render(w, http.StatusOK, page{Template: "login", Title: "Log in", Body: loginForm{Next: next}})
}

func (s *server) logIn(w http.ResponseWriter, r *http.Request) {
	form := loginForm{Account: strings.TrimSpace(r.PostFormValue("account")), Next: ownPath(r.PostFormValue("next"))}
	login := Login{Account: form.Account, Secret: r.PostFormValue("secret")}
	var token string
	var err error
	switch {
	case s.visitors.viewOf("", time.Now()) != nil: // no login is asked for
	case login.Account == "" || login.Secret == "":
		err = errdefs.Invalid("account", "and secret are both needed")
	default:
		token, err = s.visitors.logIn(r.Context(), login)
	}
	if err != nil {
		form.Notices = notices(err)
		if refusal(err) != nil {
			form.Notices = []notice{{Reason: "The account or the secret is wrong, or the account is disabled.", Tone: toneBad}}
		}
		s.render(w, statusOf(err), page{Template: "login", Title: "Log in", Body: form})
		return
	}
	s.visitors.logOut(tokenOf(r))
	setToken(w, r, token)
	http.Redirect(w, r, form.Next, http.StatusSeeOther)
}

func (s *server) logOut(w http.ResponseWriter, r *http.Request) {
	s.visitors.logOut(tokenOf(r))
	setToken(w, r, "")
	http.Redirect(w, r, "/login", http.StatusSeeOther)
}
