package cli

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tandemlog/tandem/pkg/client/admin"
)

// pageRows bounds the rows that get keeps to align them.
const pageRows = 10_000

// foundPrinter writes the messages of get. The caller calls flush at the end.
type foundPrinter struct {
	a       *app
	f       *readFlags
	brokers bool // it names the broker group of each
	n       int
	rows    [][]string
	// One of the rows has a trace id, a lite topic, a priority.
	traced, lite, prioritized bool
}

// messageExtras follow the fields of a stored message in JSON.
type messageExtras struct {
	Broker    string             `json:"broker,omitempty"`
	MessageID string             `json:"messageId"`
	TraceID   string             `json:"traceId,omitempty"`
	BodyText  *string            `json:"bodyText,omitempty"`
	Groups    []admin.GroupState `json:"groups,omitempty"`

	DeliveryState string    `json:"deliveryState,omitempty"`
	DeliveryTime  time.Time `json:"deliveryTime,omitzero"`
}

func (p *foundPrinter) print(m admin.Message, states ...admin.GroupState) error {
	p.n++
	body, plain := m.Body()
	switch {
	case p.f.raw: // Scripts rely on the stored bytes.
		_, err := fmt.Fprintf(p.a.out, "%s\n", m.GetMessage().GetBody())
		return err
	case p.a.json():
		extras := messageExtras{MessageID: m.ID(), TraceID: m.TraceID(), Groups: states, DeliveryTime: m.Due.UTC()}
		if plain && utf8.Valid(body) {
			extras.BodyText = new(string(body))
		}
		if m.Delivery != 0 {
			extras.DeliveryState = m.Delivery.String()
		}
		if p.brokers {
			extras.Broker = m.Broker
		}
		return p.printJSON(m, extras)
	}
	topic, waits := m.Destination()
	queue, offset := itoa(m.GetMessage().GetQueueId()), itoa(m.GetQueueOffset())
	if waits && p.f.topic == "" {
		topic, queue, offset = topic+" ("+m.DeliveryWords()+")", "-", "-"
		if !m.Due.IsZero() {
			topic += " due " + stamp(m.Due.UnixMilli())
		}
	}
	p.traced = p.traced || m.TraceID() != ""
	p.lite, p.prioritized = p.lite || m.LiteTopic() != "", p.prioritized || m.Priority() != ""
	p.rows = append(p.rows, []string{
		m.Broker, cell(topic), queue, offset, itoa(m.GetOffset()), itoa(m.GetSize()), stamp(m.GetStoreTimestamp()),
		cell(m.GetMessage().GetTag()), cell(strings.Join(m.GetMessage().GetKeys(), " ")), cell(m.ID()), cell(m.TraceID()),
		cell(m.LiteTopic()), cell(m.Priority()), markedBodyCell(body, plain, p.f.full),
	})
	if len(p.rows) == pageRows {
		p.flush()
	}
	return nil
}

func (p *foundPrinter) printJSON(m admin.Message, extras messageExtras) error {
	stored, err := protoJSON(m.StoredMessage)
	if err != nil {
		return err
	}
	var more bytes.Buffer
	if err := printJSON(&more, extras); err != nil {
		return err
	}
	_, err = fmt.Fprintf(p.a.out, "%s,%s", stored[:len(stored)-1], more.Bytes()[1:])
	return err
}

func (p *foundPrinter) flush() {
	if len(p.rows) > 0 {
		p.a.tableWithout([]string{
			"BROKER", "TOPIC", "QUEUE", "QUEUE OFFSET", "OFFSET", "SIZE", "STORED (UTC)", "TAG", "KEYS", "MESSAGE ID",
			"TRACE ID", "LITE TOPIC", "PRIORITY", "BODY",
		}, p.rows, map[string]bool{
			"BROKER": !p.brokers, "TOPIC": p.f.topic != "", "TRACE ID": !p.traced, "LITE TOPIC": !p.lite,
			"PRIORITY": !p.prioritized,
		})
	}
	p.rows, p.traced, p.lite, p.prioritized = nil, false, false, false
}

// tableWithout writes a table without the columns that are marked.
func (a *app) tableWithout(header []string, rows [][]string, without map[string]bool) {
	for i, h := range slices.Backward(header) {
		if without[h] {
			header = slices.Delete(header, i, i+1)
			for j := range rows {
				rows[j] = slices.Delete(rows[j], i, i+1)
			}
		}
	}
	table(a.out, header, rows)
}

// cell makes a text of a client fit for a table.
func cell(text string) string { return orDash(preview([]byte(text), 0)) }

func bodyCell(body []byte, full bool) string {
	if full {
		return preview(body, 0)
	}
	return preview(body, 60)
}

// markedBodyCell is bodyCell for a body that may have stayed compressed.
func markedBodyCell(body []byte, plain, full bool) string {
	if plain {
		return bodyCell(body, full)
	}
	return "(compressed) " + bodyCell(body, full)
}

// showStates writes where a message stands in each consumer group.
func (a *app) showStates(m admin.Message, states []admin.GroupState, which bool) {
	if len(states) == 0 {
		return
	}
	say(a.out)
	if which {
		sayf(a.out, "the message at offset %d of %s:\n", m.GetOffset(), m.Broker)
	}
	var rows [][]string
	for _, s := range states {
		rows = append(rows, []string{
			s.Group, s.Words(), attemptsCell(s.Progress), cell(s.Holder), orDash(s.NextDelivery(time.Now())),
		})
	}
	table(a.out, []string{"GROUP", "STATE", "ATTEMPTS", "HOLDER", "NEXT DELIVERY"}, rows)
}

func attemptsCell(p admin.Progress) string {
	if p.Attempts == 0 {
		return "-"
	}
	return itoa(p.Attempts)
}
