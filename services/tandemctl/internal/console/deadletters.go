package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/services/internal/adminapi"
)

// deadBody is a page of the dead letters of one consumer group.
type deadBody struct {
	Group           string
	Waiting, Resent int64
	Archived        int64
	Changes         bool
	Notices         []notice
	Letters         []letter
	Next            string
}

func (s *server) deadLettersPage(r *http.Request, v *view) (page, error) {
	t, err := v.sampled()
	if err != nil {
		return page{Every: listRefresh}, err
	}
	body := deadBody{Group: r.FormValue("group"), Changes: s.Allow.Has(Resend)}
	if body.Group == "" && t.deadRows.forbidden() {
		return page{Every: listRefresh}, t.deadRows.err
	}
	if body.Group == "" {
		some := slices.DeleteFunc(slices.Clone(t.groups), func(g *subject) bool { return g.Dead+g.Resent+g.Archived == 0 })
		return t.list(r, "deadgroups", "Dead letters", some, toneOK, v.marks.Load()), nil
	}
	from, err := messagePageOf(r)
	if err != nil {
		return page{}, err
	}
	c, err := v.led()
	if err != nil {
		return page{}, err
	}
	more, err := body.read(r, c, admin.DeadLetterQuery{Group: body.Group}, from)
	if err != nil {
		return page{}, err
	}
	body.Next = nextPage(r.URL, body.Letters, more)
	return page{Template: "deadletters", Title: "Dead letters of " + body.Group, Body: body}, nil
}

// read counts the group's dead letters and reads a page of them. It fails if no broker group answers.
func (b *deadBody) read(
	r *http.Request, c *admin.Cluster, q admin.DeadLetterQuery, p admin.MessagePage,
) (more bool, _ error) {
	var counts []admin.In[admin.DeadLetterCount]
	var countErr error
	var counting sync.WaitGroup // side by side: a silent broker group would use up the time of the second call
	counting.Go(func() { counts, countErr = c.CountDeadLetters(r.Context(), q.Group) })
	found, more, err := c.DeadLetterPage(r.Context(), q, p)
	counting.Wait()
	if err = cmp.Or(err, countErr); failed(err) {
		return false, err
	}
	b.Notices = notices(err)
	for _, n := range counts {
		b.Waiting, b.Resent = b.Waiting+n.Value.Waiting, b.Resent+n.Value.Resent
		b.Archived += n.Value.Archived
	}
	for _, d := range found {
		l := letterOf(d.Message, previewBytes)
		l.Origin, l.Resent = d.Origin(), d.Resent
		b.Letters = append(b.Letters, l)
	}
	return more, nil
}

// confirmBody is the question before a resend.
type confirmBody struct {
	deadBody

	IDs   []string
	Until int64 // store time of the newest of all, so that what dies after the question is not sent
	Count int

	Ticket string
}

// confirmPage asks before a resend. It changes nothing.
func confirmPage(r *http.Request, v *view) (page, error) {
	c, err := v.led()
	if err != nil {
		return page{}, err
	}
	body := confirmBody{deadBody: deadBody{Group: r.FormValue("group")}}
	all := r.FormValue("all") != ""
	if !all {
		if body.IDs, err = chosenIDs(r.Form["id"]); err != nil {
			return page{}, err
		}
	}
	q := admin.DeadLetterQuery{Group: body.Group, IDs: body.IDs, Waiting: true}
	if _, err = body.read(r, c, q, admin.MessagePage{Max: messagesShown}); err != nil {
		return page{}, err
	}
	if body.Count = len(body.Letters); all && body.Count > 0 {
		body.Count, body.Until = int(body.Waiting), body.Letters[0].GetStoreTimestamp()
	}
	body.Ticket = v.questions.add(&question{path: "/resend"}, time.Now())
	return page{Template: "confirm", Title: "Resend", Body: body}, nil
}

func chosenIDs(ids []string) ([]string, error) {
	if len(ids) == 0 || len(ids) > messagesShown {
		ticked := "No dead letter is ticked."
		if len(ids) > 0 {
			ticked = "Too many dead letters are ticked."
		}
		return nil, errdefs.New(errdefs.InvalidArgument, "WRONG_CHOICE", ticked).
			WithRemedy("go back and tick 1 to %d dead letters, or choose “Resend all”", messagesShown)
	}
	return slices.Compact(slices.Sorted(slices.Values(ids))), nil
}

// resendPage resends dead letters. As none is sent twice, the ticket serves only to show a second click the result of
// the first one.
func (s *server) resendPage(r *http.Request, v *view) (page, error) {
	q := cmp.Or(v.questions.find("/resend", r.PostFormValue("ticket"), time.Now()), &question{})
	return answerOnce(q, func() (page, error) {
		// A browser drops the first request at the second click.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), resendTime)
		defer cancel()
		return s.resend(r.WithContext(ctx), v)
	})
}

func (s *server) resend(r *http.Request, v *view) (page, error) {
	c, err := v.led()
	if err != nil {
		return page{}, err
	}
	q := admin.DeadLetterQuery{Group: r.PostFormValue("group")}
	if until, _ := strconv.ParseInt(r.PostFormValue("until"), 10, 64); until > 0 { // without it, ids are needed
		q.Until = time.UnixMilli(until)
	} else if q.IDs, err = chosenIDs(r.PostForm["id"]); err != nil {
		return page{}, err
	}
	result, err := c.Resend(r.Context(), q, admin.ResendOptions{})
	s.record(r, v, "Resend dead letters to "+q.Group+"?", err)
	v.resample()
	if failed(err) && len(result.Brokers) == 0 {
		return page{}, err
	}
	warnings := warningNotices(adminapi.ResendWarnings(r.Context(), c, q.Group, result))
	return page{Template: "resent", Title: "Resend", Body: struct {
		Group   string
		Notices []notice
	}{q.Group, append(outcome(result, err), warnings...)}}, nil
}

// outcome says what a resend has done.
func outcome(result admin.ResendResult, err error) []notice {
	sum := result.Total()
	all := []notice{{Reason: human.Plural(int(sum.Sent), "dead letter") + " resent.", Tone: toneOK}}
	if sum.SentBefore > 0 {
		all[0].Reason += fmt.Sprintf(" %s skipped: resent before.", count(sum.SentBefore))
	}
	for _, b := range result.Brokers {
		for _, refused := range b.Value.Refusals {
			reason := fmt.Sprintf("%s not resent: %s", count(refused.Count), refused.Reason)
			all = append(all, notice{Where: b.Broker, Reason: reason, Tone: toneBad})
		}
	}
	if len(result.Missing) > 0 {
		all = append(all, notice{Reason: "Not found: " + visible(strings.Join(result.Missing, ", ")), Tone: toneWarn})
	}
	if err != nil {
		all = append(append(all, notices(err)...), notice{
			Reason: "The resend is incomplete.", Remedy: "repeat it: no dead letter is sent twice", Tone: toneWarn,
		})
	}
	return all
}
