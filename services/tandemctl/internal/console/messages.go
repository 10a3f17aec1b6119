package console

import (
	"cmp"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/adminapi"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

const (
	// messagesShown is the number of messages on a page. Each may have megabytes.
	messagesShown = 25
	// previewBytes and bodyBytes are how much of a body a list and a message's page show.
	previewBytes, bodyBytes = 160, 64 << 10
)

// letter is a message, ready for a template.
type letter struct {
	admin.Message

	Stored time.Time
	Keys   string
	Href   string
	Size   int64 // of the body
	Text   excerpt
	Origin string // the topic that a dead letter is from
	Resent bool
	For    string // the topic of a delayed message or a transaction, where the record lies in another

	Compressed bool // the body could not be decompressed
}

func letterOf(m admin.Message, most int) letter {
	body, plain := m.Body() // what cannot be decompressed is shown as it is stored
	topic, waits := m.Destination()
	if !waits {
		topic = ""
	}
	return letter{
		Message: m, Stored: time.UnixMilli(m.GetStoreTimestamp()), Keys: strings.Join(m.GetMessage().GetKeys(), " "),
		Href: href("/message", "broker", m.Broker, "offset", strconv.FormatInt(m.GetOffset(), 10)),
		Size: int64(len(body)), Text: excerptOf(body, most), For: topic, Compressed: !plain,
	}
}

// sortKey matches the place of a message in a list, as admin.Message.SortKey writes it.
var sortKey = regexp.MustCompile(`^[0-9a-f]{16} \S* [0-9a-f]{16}$`)

// messagePageOf returns the page of messages that a request asks for.
func messagePageOf(r *http.Request) (admin.MessagePage, error) {
	after := r.FormValue("from")
	if after != "" && !sortKey.MatchString(after) {
		return admin.MessagePage{}, errdefs.Invalid("from", "%.64q is not a valid position in the list", after).
			WithRemedy("begin at the first page")
	}
	return admin.MessagePage{After: after, Max: messagesShown}, nil
}

// nextPage returns the link to the messages after those that are shown, if there are more.
func nextPage(u *url.URL, shown []letter, more bool) string {
	if !more || len(shown) == 0 {
		return ""
	}
	q := u.Query()
	q.Set("from", shown[len(shown)-1].SortKey())
	return u.Path + "?" + q.Encode()
}

// parseTime reads a time in UTC, or how long ago it was; "" is the zero time.
func parseTime(field, text string, now time.Time) (time.Time, error) {
	if text = strings.TrimSpace(text); text == "" {
		return time.Time{}, nil
	}
	// A bare number is more likely an offset, or a time without its unit, than milliseconds since 1970.
	if t, ok := operation.ParseTime(text, now); ok && strings.Trim(text, "+0123456789") != "" {
		return t, nil
	}
	return time.Time{}, errdefs.Invalid(field, "%.64q is no time", text).
		WithRemedy("write how long ago it was, such as `15m` or `48h`, or a time in UTC, such as `2026-01-31 14:00`")
}

// searchBody is the page of a search.
type searchBody struct {
	ID, Topic, LiteTopic, Key, Tags, Since, Until string

	OldestFirst bool
	Notices     []notice
	Letters     []letter
	Withheld    bool   // The letters match, but have not entered the topic.
	Nothing     string // why there are no letters, unless a notice says it
	Next        string
}

func searchPage(r *http.Request, v *view) (page, error) {
	field := func(name string) string { return strings.TrimSpace(r.FormValue(name)) }
	body := &searchBody{
		ID: field("id"), Topic: field("topic"), Key: field("key"), Tags: field("tags"),
		Since: field("since"), Until: field("until"), LiteTopic: field("lite_topic"),
	}
	if body.ID+body.Topic+body.Key != "" {
		err := body.search(r, v)
		body.Notices = append(body.Notices, notices(err)...) // the form stays, to be corrected
	}
	return page{Template: "messages", Title: "Messages", Body: body}, nil
}

func (b *searchBody) search(r *http.Request, v *view) error {
	c, reachErr := v.reached()
	from, fromErr := messagePageOf(r)
	since, sinceErr := parseTime("since", b.Since, time.Now())
	until, untilErr := parseTime("until", b.Until, time.Now())
	if err := cmp.Or(reachErr, fromErr, sinceErr, untilErr); err != nil {
		return err
	}
	if b.Key != "" && b.Tags != "" {
		return errdefs.Invalid("tags", "do not go with a key").WithRemedy("leave one of them empty")
	}
	if strings.Contains(b.Key, " ") {
		return errdefs.Invalid("key", "has a space, which separates keys").WithRemedy("search for one at a time")
	}
	s := admin.Search{Topic: b.Topic, ID: b.ID, Key: b.Key, Tags: b.Tags, Since: since, Until: until}
	if b.LiteTopic != "" {
		if err := operation.CheckLiteTopic(b.LiteTopic); err != nil {
			return err
		}
		if b.Key+b.ID != "" {
			return errdefs.Invalid("lite_topic", "does not go with a key or an id").WithRemedy("leave one of them empty")
		}
		s.Topic = rocketmq.LiteQueue(b.Topic, b.LiteTopic)
	}
	return b.find(r, c, s, from)
}

func (b *searchBody) find(r *http.Request, c *admin.Cluster, s admin.Search, p admin.MessagePage) error {
	found, more, err := c.FindMessagePage(r.Context(), s, p)
	if len(found) == 0 && err == nil {
		var warnings []*adminv1.Warning
		if warnings, found = adminapi.ExplainEmptySearch(r.Context(), c, s); len(warnings) == 0 {
			b.Nothing = b.whyNothing()
		}
		b.Notices, b.Withheld = warningNotices(warnings), len(found) > 0
	}
	for _, m := range found {
		b.Letters = append(b.Letters, letterOf(m, previewBytes))
	}
	b.OldestFirst, b.Next = s.OldestFirst(), nextPage(r.URL, b.Letters, more)
	return err
}

// whyNothing says what a search in a topic that exists, or in all topics, has not found.
func (b *searchBody) whyNothing() string {
	const onlyDisks = " Such a search covers only the nodes' disks, and not the archive."
	text := "The topic has no message"
	switch {
	case b.ID != "":
		return "No message has this id." + onlyDisks
	case b.LiteTopic != "":
		text = "The lite topic has no message"
	}
	if b.Since+b.Until != "" {
		text += " of this time"
	}
	switch {
	case b.Key != "":
		return text + " with this key. A key must match exactly." + onlyDisks
	case b.Tags != "":
		text += " with these tags"
	}
	return text + "."
}
