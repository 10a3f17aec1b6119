package console

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"log"
	"net"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/tandemctl/internal/traces"
)

//go:embed templates static
var files embed.FS

// Login is what a visitor has entered; the zero value stands for no credentials.
type Login struct{ Account, Secret string }

// Opener connects to the cluster with a visitor's credentials, and with no others.
type Opener func(context.Context, Login) (*admin.Cluster, error)

// Options say what the console shows, and to whom.
type Options struct {
	Open Opener
	// Operator is the cluster with the credentials of the user who has started the console, or nil if there are none.
	// A cluster without accounts has no login, so the actions of its visitors use it.
	Operator func(context.Context) (*admin.Cluster, error)
	// UsageAt calls the admin API of a proxy without credentials. It may be nil.
	UsageAt func(proxy string) UsageLister
	// Hosts are the names under which the console may be called, besides loopback and the address that it listens on.
	Hosts []string
	// Neighbours may visit the console; nil: everyone may.
	Neighbours *network.Neighbours
	// Allow are the actions that the console offers; none: it is read-only.
	Allow Permits
	// Traces has the traces to show. If it is nil, their page says how to turn them on.
	Traces *traces.Store
	// CheckAdmin is needed with Traces.
	CheckAdmin AdminCheck
	// Log gets a line for each confirmed action, and what goes wrong with connections; nil: the standard logger.
	Log *log.Logger
}

// maxCalls bounds the pages that ask the cluster at one time; further ones wait.
const maxCalls = 16

type server struct {
	Options

	visitors  *visitors
	templates map[string]*template.Template
	calls     chan struct{} // has a token for each page that asks the cluster
}

// Serve answers on l until ctx ends, and closes l. The cluster need not be up.
func Serve(ctx context.Context, l net.Listener, o Options) error {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	var starting sync.Mutex // no view starts once the wait for all of them has begun
	s := newServer(o, func(login Login) *view {
		ctx, stop := context.WithCancel(ctx)
		v := newView(login)
		v.stop, v.ended = stop, ctx.Done()
		starting.Lock()
		defer starting.Unlock()
		if v.tryErr = ctx.Err(); v.tryErr != nil {
			close(v.tried)
		} else {
			running.Go(func() { v.run(ctx, o.Open) })
		}
		return v
	})
	web := &http.Server{
		Handler: s.handler(), ErrorLog: o.Log, BaseContext: func(net.Listener) context.Context { return ctx },
		ReadTimeout: 10 * time.Second, WriteTimeout: 2 * resendTime, IdleTimeout: time.Minute, MaxHeaderBytes: maxHeader,
	}
	running.Go(func() {
		for backoff.Sleep(ctx, time.Minute) {
			s.visitors.sweep(time.Now())
		}
		_ = web.Close() // its error is the listener's, which Serve has seen
	})
	err := web.Serve(l)
	starting.Lock()
	cancel()
	starting.Unlock()
	running.Wait()
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

func newServer(o Options, start func(Login) *view) *server {
	o.Log = cmp.Or(o.Log, log.Default())
	return &server{
		Options: o, visitors: newVisitors(start), templates: parse(o), calls: make(chan struct{}, maxCalls),
	}
}

// parse returns the template of each page. It panics on a mistake in them: they are part of the program.
func parse(o Options) map[string]*template.Template {
	assets := map[string]string{}
	names, _ := fs.Glob(files, "static/*") // the pattern is well formed
	for _, name := range names {
		content, _ := files.ReadFile(name)
		assets[path.Base(name)] = fmt.Sprintf("/%s?v=%.4x", name, sha256.Sum256(content))
	}
	layout := template.Must(template.New("layout.html").Funcs(template.FuncMap{
		"asset": func(name string) string { return assets[name] },
		"count": count, "short": short, "clock": clock, "stamp": stamp, "href": href, "spans": spans, "visible": visible,
		"oldest": firstKept, "shellWord": errdefs.ShellWord,
		"size": human.Size, "duration": human.Duration, "plural": human.Plural, "join": strings.Join,
		"allows": o.Allow.Has, "hasTraces": func() bool { return o.Traces != nil },
		"counted": counted, "elapsed": elapsed, "spanName": spanName, "sizePerSecond": sizePerSecond,
	}).ParseFS(files, "templates/layout.html"))
	all := map[string]*template.Template{}
	names, _ = fs.Glob(files, "templates/*")
	for _, name := range names {
		all[strings.TrimSuffix(path.Base(name), ".html")] = template.Must(template.Must(layout.Clone()).ParseFS(files, name))
	}
	return all
}

// tab is a part of the console.
type tab struct{ Name, Path string }

var tabs = []tab{
	{"Overview", "/"},
	{"Topics", "/topics"},
	{"Consumer groups", "/groups"},
	{"Messages", "/messages"},
	{"Delayed", "/delayed"},
	{"Dead letters", "/dead-letters"},
	{"Events", "/events"},
	{"Usage", "/usage"},
	{"Traces", "/traces"},
	{"Nodes", "/nodes"},
}

func (s *server) handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", s.show("/", replicationPage))
	mux.Handle("GET /topics", s.show("/topics", topicsPage))
	mux.Handle("GET /topic", s.show("/topics", topicPage))
	mux.Handle("GET /groups", s.show("/groups", groupsPage))
	mux.Handle("GET /group", s.show("/groups", s.asking(askTime, groupPage)))
	mux.Handle("GET /messages", s.show("/messages", s.asking(askTime, searchPage)))
	mux.Handle("GET /message", s.show("/messages", s.asking(askTime, messagePage)))
	mux.Handle("GET /message/body", s.show("/messages", s.asking(askTime, bodyFile)))
	mux.Handle("GET /dead-letters", s.show("/dead-letters", s.asking(askTime, s.deadLettersPage)))
	mux.Handle("GET /delayed", s.show("/delayed", waitingPage))
	mux.Handle("GET /events", s.show("/events", s.asking(askTime, eventsPage)))
	mux.Handle("GET /usage", s.show("/usage", s.asking(askTime, topicUsagePage)))
	mux.Handle("GET /usage/accounts", s.show("/usage", s.asking(askTime, s.accountUsagePage)))
	mux.Handle("GET /usage/clients", s.show("/usage", s.asking(askTime, s.clientUsagePage)))
	mux.Handle("GET /nodes", s.show("/nodes", nodesPage))
	mux.Handle("GET /traces", s.show("/traces", s.withTraces(s.tracesPage)))
	mux.Handle("GET /trace", s.show("/traces", s.withTraces(s.tracePage)))
	const resend, deadLetters = "dlq resend", "/dead-letters"
	for method, makePage := range map[string]maker{
		"GET": s.asking(askTime, confirmPage), "POST": s.asking(resendTime, s.resendPage),
	} {
		mux.Handle(method+" /resend", s.show(deadLetters, s.permitted(Resend, resend, keepingAnswers(deadLetters, makePage))))
	}
	for _, a := range actions() {
		pages := s.show(a.tab, s.permitted(a.permit, a.command, keepingAnswers(a.tab, s.asking(askTime, s.act(a)))))
		mux.Handle("GET "+a.Path, pages)
		mux.Handle("POST "+a.Path, pages)
	}
	mux.HandleFunc("GET /login", s.loginPage)
	mux.HandleFunc("POST /login", s.logIn)
	mux.HandleFunc("POST /logout", s.logOut)
	mux.HandleFunc("GET /static/{name}", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "max-age=86400") // pages name the hash of the content
		http.ServeFileFS(w, r, files, "static/"+path.Base(r.PathValue("name")))
	})
	mux.Handle("GET /", s.show("", func(*http.Request, *view) (page, error) {
		return page{}, errdefs.New(errdefs.NotFound, "NO_SUCH_PAGE", "the console has no such page")
	}))
	return guard(s.Neighbours, s.Hosts, mux)
}

// page is what the layout shows.
type page struct {
	Template, Title string
	Every           time.Duration // after which the browser fetches it again; 0: never
	Body            any
	status          int // of HTTP; 0: OK

	// In place of a page, a request can be led elsewhere, or get a file.
	redirect string
	file     *file

	Tabs         []tab
	Tab, Account string
	Verdict      chip
	ReadOnly     bool
}

// maker makes a page from what a visitor's view has.
type maker func(*http.Request, *view) (page, error)

// show answers with a page, or leads to the login.
func (s *server) show(tab string, makePage maker) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v := s.visitors.viewOf(tokenOf(r), time.Now())
		if v != nil {
			v.looked.Store(time.Now())
			select { // a console that has just started learns in a moment whether it needs a login
			case <-v.tried:
			case <-time.After(time.Second):
			}
		}
		if v == nil || syncx.IsClosed(v.ended) {
			http.Redirect(w, r, href("/login", "next", r.URL.RequestURI()), http.StatusSeeOther)
			return
		}
		p, err := makePage(r, v)
		switch {
		case p.redirect != "":
			http.Redirect(w, r, p.redirect, http.StatusSeeOther)
			return
		case p.file != nil:
			p.file.send(w)
			return
		}
		status := cmp.Or(p.status, http.StatusOK)
		if err != nil {
			status = statusOf(err)
			p = failurePage(status, err, p.Every)
		}
		p.Tabs, p.Tab, p.Account, p.ReadOnly = tabs, tab, v.login.Account, len(s.Allow) == 0
		p.Verdict = v.replication.Load().Verdict
		s.render(w, status, p)
	})
}

func failurePage(status int, err error, every time.Duration) page {
	title := http.StatusText(status)
	title = title[:1] + strings.ToLower(title[1:])
	return page{Template: "failure", Title: title, Every: every, Body: struct {
		Title   string
		Notices []notice
	}{title, notices(err)}}
}

// askTime and resendTime bound what a page asks of the cluster. Broker groups that take longer are named as failed.
const askTime, resendTime = 5 * time.Second, time.Minute

// asking bounds the time and the number of the pages that ask the cluster.
func (s *server) asking(limit time.Duration, makePage maker) maker {
	return func(r *http.Request, v *view) (page, error) {
		ctx, cancel := context.WithTimeout(r.Context(), limit)
		defer cancel()
		select {
		case s.calls <- struct{}{}:
			defer func() { <-s.calls }()
			return makePage(r.WithContext(ctx), v)
		case <-ctx.Done():
			return page{}, errdefs.New(errdefs.ResourceExhausted, "CONSOLE_BUSY", "the console is busy").WithRemedy("try again")
		}
	}
}

func (s *server) render(w http.ResponseWriter, status int, p page) {
	var b bytes.Buffer
	if err := s.templates[p.Template].Execute(&b, p); err != nil {
		http.Error(w, "The page could not be made: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = b.WriteTo(w) // the browser has left
}
