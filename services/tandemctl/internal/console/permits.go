package console

import (
	"net/http"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Permit is a kind of action that the console's operator can allow. A visitor needs the right to it as well.
type Permit string

// The kinds of actions.
const (
	Resend  Permit = "resend"  // resend dead letters
	Send    Permit = "send"    // send a test message
	Offsets Permit = "offsets" // reset offsets
	Topics  Permit = "topics"  // create and change topics
	Groups  Permit = "groups"  // create and change consumer groups
	Delete  Permit = "delete"  // delete topics
)

// Permits are the actions that a console offers. Without any, it is read-only.
type Permits []Permit

var allPermits = Permits{Resend, Send, Offsets, Topics, Groups, Delete}

// ParsePermits reads the values of the flag --allow: names of permits, or "all". That word leaves deletions out, so
// that a console which was set up for changes that can be undone does not let its visitors destroy messages.
func ParsePermits(names []string) (Permits, error) {
	chosen := map[Permit]bool{}
	for _, name := range names {
		p := Permit(strings.TrimSpace(name))
		if p != "all" && !allPermits.Has(p) {
			return nil, errdefs.Invalid("--allow", "%q is no action of the console", name).
				WithRemedy("write all, or some of %s", allPermits)
		}
		chosen[p] = true
	}
	isLeftOut := func(p Permit) bool { return !chosen[p] && (!chosen["all"] || p == Delete) }
	return slices.DeleteFunc(slices.Clone(allPermits), isLeftOut), nil
}

// Has reports whether an action is allowed.
func (all Permits) Has(p Permit) bool { return slices.Contains(all, p) }

// String lists the permits as --allow takes them.
func (all Permits) String() string {
	names := make([]string, len(all))
	for i, p := range all {
		names[i] = string(p)
	}
	return strings.Join(names, ",")
}

// permitted refuses a page unless the operator has allowed its action.
func (s *server) permitted(p Permit, command string, makePage maker) maker {
	if s.Allow.Has(p) {
		return makePage
	}
	refused := errdefs.New(errdefs.PermissionDenied, "READ_ONLY", "this console is read-only")
	if len(s.Allow) > 0 {
		refused = refused.WithMsg("this console allows only these actions: %s", s.Allow)
	}
	return func(*http.Request, *view) (page, error) {
		return page{}, refused.WithRemedy("start it with `--allow %s`, or use `tandemctl %s`", p, command)
	}
}
