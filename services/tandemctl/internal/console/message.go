package console

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// allBodyBytes is how much of a body a message's page shows on request. A browser cannot lay out much more.
const allBodyBytes = 8 << 20

// timeProperties have a time in milliseconds since 1970.
var timeProperties = []string{
	"TIMER_DELIVER_MS", "TIMER_OUT_MS", "TIMER_ENQUEUE_MS", "TIMER_DEQUEUE_MS", "TANDEM_DUE_MS", "__STARTDELIVERTIME",
}

// messageBody is the page of one message.
type messageBody struct {
	letter

	Now           time.Time
	Notices       []notice
	States        []admin.GroupState
	Others        int64  // groups that are not listed
	All, Download string // links to the whole body; All is empty if it would show no more
	DeadIn        string // the consumer group that can get this dead letter again
}

// property is a property of a message, with the time that its value stands for, if it does.
type property struct {
	Name, Value string
	Time        time.Time
}

// Properties returns the message's properties by name.
func (b messageBody) Properties() (all []property) {
	values := b.GetMessage().GetProperties()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		p := property{Name: name, Value: values[name]}
		if millis, err := strconv.ParseInt(p.Value, 10, 64); err == nil && slices.Contains(timeProperties, name) {
			p.Time = time.UnixMilli(millis)
		}
		all = append(all, p)
	}
	return all
}

// requestedMessage reads the message at the place that a request names.
func requestedMessage(r *http.Request, v *view) (*admin.Cluster, admin.Message, error) {
	c, err := v.reached()
	if err != nil {
		return nil, admin.Message{}, err
	}
	offset, err := strconv.ParseInt(r.FormValue("offset"), 10, 64)
	if err != nil {
		return nil, admin.Message{}, errdefs.Invalid("offset", "%q is no number", r.FormValue("offset"))
	}
	b, err := c.Broker(r.FormValue("broker"))
	if err != nil {
		return nil, admin.Message{}, err
	}
	storages, err := b.Storage()
	if err != nil {
		return nil, admin.Message{}, err
	}
	stored, err := storages.Reader().GetByOffset(r.Context(), offset)
	return c, admin.Message{Broker: b.Name, StoredMessage: stored}, err
}

func messagePage(r *http.Request, v *view) (page, error) {
	c, m, err := requestedMessage(r, v)
	if err != nil {
		return page{}, err
	}
	most := bodyBytes
	if r.FormValue("all") != "" {
		most = allBodyBytes
	}
	body := messageBody{letter: letterOf(c.WithDeliveryState(r.Context(), m), most), Now: time.Now()}
	body.Download = strings.Replace(body.Href, "?", "/body?", 1)
	if body.Text.Omitted && most < allBodyBytes {
		body.All = body.Href + "&all=1"
	}
	err = body.readState(r, v.servedBy(c, (*admin.BrokerStatus).CheckCoordinator))
	for _, n := range notices(err) {
		n.Where, n.Tone = "Its state in the consumer groups is unknown:", toneWarn
		body.Notices = append(body.Notices, n)
	}
	return page{Template: "message", Title: "Message", Body: body}, nil
}

// readState asks what has become of the message. A retry has no state here: the original has it.
func (b *messageBody) readState(r *http.Request, c *admin.Cluster) error {
	if !b.IsCopy() {
		states, err := c.MessageStates(r.Context(), b.Message)
		b.States, b.Others = first(states)
		return err
	}
	dead, err := c.DeadLetterOf(r.Context(), b.Message)
	if dead != nil {
		b.DeadIn = strings.TrimPrefix(b.GetMessage().GetTopic(), rocketmq.DeadLetterPrefix)
		b.Origin, b.Resent = dead.Origin(), dead.Resent
	}
	return err
}

// file is an answer that the browser saves.
type file struct {
	name    string
	content []byte
}

// send has the browser save the content, and never show it: a producer has chosen it.
func (f *file) send(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", "attachment; filename="+f.name)
	w.Header().Set("Content-Length", strconv.Itoa(len(f.content)))
	_, _ = w.Write(f.content) // the browser has left
}

// bodyFile returns the body of a message as its producer has given it.
func bodyFile(r *http.Request, v *view) (page, error) {
	_, m, err := requestedMessage(r, v)
	if err != nil {
		return page{}, err
	}
	body, _ := m.Body() // what cannot be decompressed is saved as it is stored
	return page{file: &file{fmt.Sprintf("message-%d.bin", m.GetOffset()), body}}, nil
}
