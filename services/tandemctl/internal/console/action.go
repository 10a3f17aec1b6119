package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// action is a change that a visitor makes in three steps: a form, a question, and the outcome. All its calls are made
// under the visitor's account, so the nodes decide them and write them to their audit logs.
type action struct {
	Path, Title string

	tab     string
	permit  Permit
	command string // of tandemctl, which does the same
	fields  []field
	// needs checks that a broker group can serve it; nil: a config sync node must lead.
	needs func(*admin.BrokerStatus) error
	// begin fills in the form when it is opened; it may be nil.
	begin func(context.Context, *admin.Cluster, form) error
	// plan checks the form, and says what would happen. It changes nothing.
	plan func(context.Context, *admin.Cluster, form) (*plan, error)
}

func actions() []*action {
	return []*action{
		resetAction(), sendAction(), deleteAction(),
		topicSettings().create(), topicSettings().update(), groupSettings().create(), groupSettings().update(),
	}
}

// plan is the question before a change, and the change itself.
type plan struct {
	Question, About, Button string
	Notices                 []notice
	Table                   table

	// do makes the change. A change that was made in part returns a report and an error; without a report, the form is
	// shown again.
	do func(context.Context) (*report, error)
}

// report is the outcome of a change.
type report struct {
	Text    string
	Notices []notice
	Table   table
	Links   []tab
}

// table is rows of text under a heading.
type table struct {
	Head   []string
	Rows   [][]string
	Others int64 // rows that are not listed
}

// actionBody is the page of an action at any of its steps.
type actionBody struct {
	*action

	Form    form
	Notices []notice
	Plan    *plan
	Ticket  string
	Cancel  string

	question *question // of the Ticket
}

// Answered reports whether the question has got its yes since it was asked, as a visitor who goes back finds it.
func (b *actionBody) Answered() bool { return b.question.gotYes.Load() }

// changeTime bounds a change, which may meet a failover that the last status does not show yet.
const changeTime = 10 * time.Second

var errExpired = errdefs.New(errdefs.FailedPrecondition, "QUESTION_ENDED",
	"this question has expired, so nothing was done this time").
	WithRemedy("to make the change, review it again")

// act makes the pages of an action. A failure shows the form again, with what the visitor has entered.
func (s *server) act(a *action) maker {
	return func(r *http.Request, v *view) (page, error) {
		if err := r.ParseForm(); err != nil {
			return page{}, errdefs.Invalid("the form", "cannot be read").Wrap(err).WithRemedy("go back, and shorten it")
		}
		body := &actionBody{action: a, Form: newForm(a.fields), Cancel: a.tab}
		p := page{Template: "form", Title: a.Title, Body: body}
		inputErr := body.Form.take(r.Form)
		c, err := s.changeable(r.Context(), v, a)
		switch err = cmp.Or(inputErr, err); {
		case err != nil:
		case r.Method != http.MethodPost && a.begin != nil:
			if err = a.begin(r.Context(), c, body.Form); err != nil {
				return page{}, err
			}
		case r.PostForm.Get("step") == "review":
			if body.Plan, err = a.plan(r.Context(), c, body.Form); err == nil {
				p.Template, body.question = "question", &question{path: a.Path, plan: body.Plan}
				body.Ticket = v.questions.add(body.question, time.Now())
			}
		case r.PostForm.Get("step") == "confirm":
			var done *report
			if done, err = s.confirm(r, v, a); done != nil {
				p.Template, p.Body = "report", done
				return p, nil
			}
		}
		if err != nil {
			p.status, body.Notices = statusOf(err), body.Form.blame(err)
		}
		return p, nil
	}
}

// confirm makes the change that the visitor was asked about, whatever else the request says.
func (s *server) confirm(r *http.Request, v *view, a *action) (*report, error) {
	q := v.questions.find(a.Path, r.PostForm.Get("ticket"), time.Now())
	if q == nil {
		return nil, errExpired
	}
	return answerOnce(q, func() (*report, error) { return s.carryOut(r, v, q.plan) })
}

func (s *server) carryOut(r *http.Request, v *view, p *plan) (*report, error) {
	// A visitor who closes the page does not leave the change half made.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), changeTime)
	defer cancel()
	done, err := p.do(ctx)
	s.record(r, v, p.Question, err)
	v.resample()
	if done != nil && err != nil {
		done.Notices = append(append(done.Notices, notices(err)...), notice{
			Reason: "The change is incomplete.", Remedy: "repeat it when the cause is mended", Tone: toneBad,
		})
	}
	return done, err
}

// record logs a confirmed action. The nodes' audit logs cannot have the visitor's address, and exist only with ACL.
func (s *server) record(r *http.Request, v *view, question string, err error) {
	outcome := "done"
	if err != nil {
		outcome = err.Error()
	}
	s.Log.Printf("%s account=%q address=%s confirmed=%q outcome=%q", time.Now().UTC().Format(time.RFC3339),
		v.login.Account, r.RemoteAddr, question, outcome)
}

// privileged returns the cluster with the operator's key where there are no accounts. It fails if that key could reach
// another cluster.
func (s *server) privileged(ctx context.Context, v *view) (*admin.Cluster, error) {
	c, err := v.reached()
	if err != nil {
		return nil, err
	}
	if s.Operator != nil && v.login.Account == "" {
		if hasNoAccounts, _ := v.identify(ctx, c); hasNoAccounts { // Otherwise the nodes judge the visitor.
			if c, err = s.Operator(ctx); err != nil {
				return nil, err
			}
		}
	}
	if _, err := c.Broker(""); errors.Is(err, admin.ErrMixedClusters) {
		return nil, err
	}
	return c, nil
}

// changeable returns the cluster as an action calls it.
func (s *server) changeable(ctx context.Context, v *view, a *action) (*admin.Cluster, error) {
	c, err := s.privileged(ctx, v)
	if err != nil {
		return nil, err
	}
	if a.needs != nil {
		return v.servedBy(c, a.needs), nil
	}
	return v.servedBy(c, (*admin.BrokerStatus).CheckLeader), nil
}

const (
	// questionLife is how long a question can be answered.
	questionLife = 10 * time.Minute
	// maxQuestions bounds the open questions of a view: a further one ends the oldest.
	maxQuestions = 16
)

// questions are the plans that wait for a yes, or have got one. Each is carried out at most once, so a second click, or
// a page that is loaded again, sends no duplicate. All methods may be called concurrently.
type questions struct {
	mu   sync.Mutex
	open []*question // the oldest first
}

type question struct {
	path, ticket string
	asked        time.Time
	plan         *plan // nil for a resend

	gotYes   atomic.Bool
	answered sync.Once
	result   any
	err      error
}

func (q *questions) add(one *question, now time.Time) (ticket string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.open) == maxQuestions {
		q.open = slices.Delete(q.open, 0, 1)
	}
	one.ticket, one.asked = rand.Text(), now
	q.open = append(q.open, one)
	return one.ticket
}

// find returns the question of a ticket, or nil if it has expired or was never asked.
func (q *questions) find(path, ticket string, now time.Time) *question {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.open = slices.DeleteFunc(q.open, func(o *question) bool { return now.Sub(o.asked) > questionLife })
	i := slices.IndexFunc(q.open, func(o *question) bool { return o.path == path && o.ticket == ticket })
	if i < 0 {
		return nil
	}
	return q.open[i]
}

// answerOnce calls do for the first yes to a question. A later yes waits for that call, and gets its result.
func answerOnce[T any](q *question, do func() (T, error)) (T, error) {
	q.gotYes.Store(true)
	q.answered.Do(func() { q.result, q.err = do() })
	result, _ := q.result.(T)
	return result, q.err
}
