package console

import (
	"bytes"
	"fmt"
	"html"
	"regexp"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// get checks that a page has some texts, and returns it.
func (d *desk) get(target string, texts ...string) string {
	d.t.Helper()
	page := html.UnescapeString(call(d.h, "GET", target, "").Body.String())
	for _, text := range texts {
		if !strings.Contains(page, text) {
			d.t.Errorf("%s lacks %.80q:\n%.3000s", target, text, page)
		}
	}
	return page
}

// put stores a message in queue 0 of the topic t, and returns the path of its page.
func (d *desk) put(m *client.Message) string {
	d.t.Helper()
	a, _ := d.c.Broker("a")
	storage, err := a.Storage()
	testkit.Must(d.t, err)
	m.Topic, m.QueueId = "t", new(int32(0))
	r, err := storage.Producer(client.ProducerOptions{}).Put(d.t.Context(), m)
	testkit.Must(d.t, err)
	return fmt.Sprint("/message?broker=a&offset=", r.GetOffset())
}

func TestPagesGoThroughAllMessagesOfOneMillisecond(t *testing.T) {
	const batch = 1200
	d := newDesk(t) // Its storage gives all messages the same time.
	for i := range batch {
		d.put(&client.Message{Body: fmt.Appendf(nil, "body-%d", i)})
	}
	bodies, next := regexp.MustCompile(`body-\d+`), regexp.MustCompile(`rel="next" href="([^"]+)"`)
	for link, step := range map[string]int{"/messages?topic=t": -1, "/messages?topic=t&since=2001-01-01": 1} {
		var seen []string
		for match := []string{"", link}; match != nil; {
			page := d.get(match[1])
			seen, match = append(seen, bodies.FindAllString(page, -1)...), next.FindStringSubmatch(page)
		}
		if len(seen) != batch {
			t.Fatalf("%s leads to %d messages", link, len(seen))
		}
		for i, body := range seen {
			if want := fmt.Sprint("body-", max(step*i, -step*(batch-1-i))); body != want {
				t.Fatalf("%s has %s in place of %s", link, body, want)
			}
		}
	}
}

func TestAMessageIsShownAsItWasSent(t *testing.T) {
	d := newDesk(t)
	body := []byte("\x1b[31m<b>" + strings.Repeat("long ", 40_000) + "the end")
	path := d.put(&client.Message{
		Body: body, Properties: map[string]string{"spaced": "a   b", "TIMER_OUT_MS": "1800000000000"},
	})
	first := d.get(path, "␛[31m<b>long", `class="exact">a   b<`, "1800000000000 <small>2027-01-15 08:00:00.000 UTC",
		path+"&all=1", "/message/body?broker=a&offset=0")
	if all := d.get(path+"&all=1", "the end"); strings.Contains(first, "the end") || strings.Contains(all, "Show all") {
		t.Error("the first page has the whole body, or the second one offers more")
	}
	w := call(d.h, "GET", "/message/body?broker=a&offset=0", "")
	if !bytes.Equal(w.Body.Bytes(), body) || !strings.HasPrefix(w.Header().Get("Content-Disposition"), "attachment") ||
		w.Header().Get("Content-Type") != "application/octet-stream" {
		t.Errorf("the download has %d of %d bytes, and the headers %v", w.Body.Len(), len(body), w.Header())
	}
	for body, binary := range map[string]bool{"a\x1b": false, "text\x00": false, "\x00\x00\x01a": true, "\xff": true} {
		if e := excerptOf([]byte(body), bodyBytes); e.Binary != binary {
			t.Errorf("%q shows as %+v", body, e)
		}
	}
}
