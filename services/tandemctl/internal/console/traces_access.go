package console

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// adminCheckPause is how long a node's answer about an account counts. Each question is a line of the audit log.
const adminCheckPause = 30 * time.Second

var (
	errOnlyAdmins = errdefs.New(errdefs.PermissionDenied, "ONLY_ADMINISTRATORS", "only administrators may see traces").
			WithRemedy("log in with a Super account")
	errAccessUnknown = errNotReached.WithMsg("no node has said yet who may see traces")
)

// AdminCheck asks the node at an address whether a login is an administrator's, and returns nil if it is.
type AdminCheck func(ctx context.Context, login Login, address string) error

// traceAccess decides whether the visitors of a view may see traces. The nodes guard all other data themselves, but the
// traces are in the console's memory. Access is refused until a node has answered. While all nodes are silent, their
// last answer counts, because traces are needed most in an outage.
type traceAccess struct {
	acl atomic.Pointer[aclState] // It is nil until a node has answered.

	mu      sync.Mutex // It guards the following fields, and is held while a node is asked.
	checked time.Time
	isAdmin bool
}

// aclState is what one status of the cluster says about ACLs.
type aclState struct {
	on    bool
	judge string // It is the address of a node that has ACLs on and has answered, if there is one.
}

// observe notes whether the nodes have ACLs on.
func (a *traceAccess) observe(s *admin.Status) {
	var state aclState
	var answered, silent bool
	note := func(address, mode string, err error) {
		switch {
		case denied(err):
			state.on = true
		case err != nil:
			silent = true
		case mode == "audit" || mode == "enforce":
			state = aclState{on: true, judge: address}
		default:
			answered = true
		}
	}
	for _, g := range s.Brokers {
		for _, n := range g.Storages {
			note(n.Addr, n.Status.GetRights().GetMode(), n.Err)
		}
	}
	for _, m := range s.Ledger {
		note(m.Addr, m.Status.GetRights().GetMode(), m.Err)
	}
	// The silent nodes may be the ones that had ACLs on.
	if state.on || answered && (!silent || a.acl.Load() == nil) {
		a.acl.Store(&state)
	}
}

// check returns nil if the login may see traces now.
func (a *traceAccess) check(ctx context.Context, login Login, ask AdminCheck, now time.Time) error {
	state := a.acl.Load()
	switch {
	case state == nil:
		return errAccessUnknown
	case !state.on:
		return nil
	case login.Account == "" || state.judge == "":
		return errOnlyAdmins
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if now.Sub(a.checked) >= adminCheckPause {
		// A visitor who abandons the request must not make the node seem silent.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), loginCheck)
		defer cancel()
		if err := ask(ctx, login, state.judge); err == nil || denied(err) {
			a.isAdmin = err == nil
		} else if a.checked.IsZero() {
			return errAccessUnknown.Wrap(err)
		}
		a.checked = now
	}
	if !a.isAdmin {
		return errOnlyAdmins
	}
	return nil
}

// withTraces makes a page about traces if the console receives them and the visitor may see them.
func (s *server) withTraces(makePage maker) maker {
	return s.asking(askTime, func(r *http.Request, v *view) (page, error) {
		if s.Traces == nil {
			return page{Template: "tracesoff", Title: "Traces"}, nil
		}
		if v.cluster.Load() != nil && v.traceAccess.acl.Load() == nil { // The visitor has only just logged in.
			select {
			case <-v.observed:
			case <-r.Context().Done():
			}
		}
		if err := v.traceAccess.check(r.Context(), v.login, s.CheckAdmin, time.Now()); err != nil {
			return page{Every: retryAfter(err)}, err
		}
		return makePage(r, v)
	})
}
