package console

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// notice is something that is wrong or worth knowing, and what to do. Commands stand in back quotes.
type notice struct {
	Where, Reason, Remedy string
	Tone                  tone
	Findings              []notice // the details of a problem
}

// failure is one of the errors that an error consists of.
type failure struct {
	broker string
	err    error
}

// failures takes joined and partial errors apart.
func failures(broker string, err error) (all []failure) {
	switch e := err.(type) { //nolint:errorlint // each level is looked at by itself
	case nil:
	case *admin.BrokerError:
		all = failures(e.Broker, e.Err)
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			all = append(all, failures(broker, part)...)
		}
	default:
		all = []failure{{broker, err}}
	}
	return all
}

// notice describes a failure. If a broker group has failed, the page lacks something; else the whole page has failed.
func (f failure) notice() notice {
	n := notice{Where: f.broker, Reason: f.err.Error(), Tone: toneBad}
	if e := errdefs.As(f.err); e != nil {
		n.Reason, n.Remedy = sentence(e.Field, e.Msg), e.Remedy
		if action := e.Meta["action"]; action != "" {
			n.Reason += fmt.Sprintf(": %s lacks %s on %s", e.Meta["account"], action, e.Meta["resource"])
		}
		if e.Cause != nil && !strings.Contains(n.Reason, e.Cause.Error()) {
			n.Reason += ": " + e.Cause.Error()
		}
	}
	if errdefs.ClassOf(f.err) == errdefs.DeadlineExceeded && n.Remedy == "" {
		n.Reason, n.Remedy = "the cluster has taken too long", "look for a problem on the page Overview"
	}
	if f.broker != "" {
		n.Tone = toneWarn
		if statusOf(f.err) == http.StatusServiceUnavailable && !errors.Is(f.err, admin.ErrWithoutMaster) {
			n.Where += " has not answered"
		}
		n.Where += ":"
	}
	return n
}

// clause matches the message of an error that has a subject of its own. Others continue the name of their field, as
// "is empty" does.
var clause = regexp.MustCompile(`^(the|there|this|no|only) `)

// sentence joins an error's field and message.
func sentence(field, message string) string {
	switch {
	case field == "":
		return message
	case clause.MatchString(message):
		return capitalised(message)
	}
	return capitalised(strings.ReplaceAll(field, "_", " ")) + " " + message
}

func capitalised(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:]
}

func notices(err error) (all []notice) {
	for _, f := range failures("", err) {
		all = append(all, f.notice())
	}
	return all
}

// refusal returns the part of an error which says that the credentials are missing or wrong; nil if there is none.
func refusal(err error) error {
	for _, f := range failures("", err) {
		if errdefs.ClassOf(f.err) == errdefs.Unauthenticated {
			return f.err
		}
	}
	return nil
}

func denied(err error) bool {
	return errdefs.ClassOf(err) == errdefs.PermissionDenied || refusal(err) != nil
}

// statusOf is the HTTP status of a page that has failed.
func statusOf(err error) int {
	switch errdefs.ClassOf(err) {
	case errdefs.InvalidArgument, errdefs.OutOfRange:
		return http.StatusBadRequest
	case errdefs.NotFound:
		return http.StatusNotFound
	case errdefs.PermissionDenied, errdefs.Unauthenticated:
		return http.StatusForbidden
	case errdefs.FailedPrecondition:
		return http.StatusConflict
	default:
		return http.StatusServiceUnavailable
	}
}

// failed reports whether an error leaves nothing to show: it concerns more than just some of the broker groups.
func failed(err error) bool {
	partial, ok := errors.AsType[*admin.PartialError](err)
	return err != nil && (!ok || len(partial.Done) == 0)
}

// retryAfter is the pause after which the browser fetches a live page again that has failed; 0: it would fail again.
func retryAfter(err error) time.Duration {
	if statusOf(err) == http.StatusServiceUnavailable {
		return listRefresh
	}
	return 0
}

// warningNotices returns the warnings of the admin API as notices.
func warningNotices(warnings []*adminv1.Warning) (all []notice) {
	for _, w := range warnings {
		all = append(all, notice{Reason: w.GetMessage(), Tone: toneWarn})
	}
	return all
}
