package admin

import (
	"maps"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// Exported is a dead letter as JSON has it. It has Body if the body is UTF-8, and BodyBase64 otherwise.
type Exported struct {
	Broker   string    `json:"broker"`
	Group    string    `json:"group"`
	ID       string    `json:"id"`
	Topic    string    `json:"topic"`
	Born     time.Time `json:"born"`
	BornHost string    `json:"bornHost"`
	Dead     time.Time `json:"dead"`
	Attempts int32     `json:"attempts"`
	Resent   bool      `json:"resent"`
	TraceID  string    `json:"traceId,omitempty"`
	Tag      string    `json:"tag"`
	Keys     []string  `json:"keys"`
	Flag     int32     `json:"flag"`
	// Properties are all but those that other fields have.
	Properties map[string]string `json:"properties"`
	// SysFlag is set for a body that could not be decompressed, and says how it is compressed.
	SysFlag    int32  `json:"sysFlag,omitempty"`
	Body       string `json:"body,omitempty"`
	BodyBase64 []byte `json:"bodyBase64,omitempty"`
}

// Export returns all of a dead letter, with the exact body that the application has sent.
func (d DeadLetter) Export() Exported {
	m := d.GetMessage()
	e := Exported{
		Broker: d.Broker, Group: strings.TrimPrefix(m.GetTopic(), rocketmq.DeadLetterPrefix), ID: d.ID(), Topic: d.Origin(),
		Born: time.UnixMilli(m.GetBornTimestamp()).UTC(), BornHost: d.GetBornHost(),
		Dead: time.UnixMilli(d.GetStoreTimestamp()).UTC(), Attempts: d.GetReconsumeTimes(), Resent: d.Resent,
		TraceID: d.TraceID(), Tag: m.GetTag(), Keys: append([]string{}, m.GetKeys()...), Flag: m.GetFlag(),
		Properties: map[string]string{},
	}
	if year := e.Born.Year(); year < 0 || year > 9999 { // a producer may state any time, and JSON does not take each
		e.Born = time.Time{}
	}
	maps.Copy(e.Properties, m.GetProperties())
	maps.DeleteFunc(e.Properties, func(name, value string) bool {
		switch name {
		case record.PropertyTags, record.PropertyKeys, record.PropertyUniqueKey:
			return true
		case rocketmq.PropertyRetryTopic, rocketmq.PropertyDeadTopic:
			return value == e.Topic
		case "ORIGIN_MESSAGE_ID", rocketmq.PropertyDeadID:
			return value == e.ID
		}
		return false
	})
	body, plain := d.Body()
	if plain && utf8.Valid(body) {
		e.Body = string(body)
		return e
	}
	e.BodyBase64 = body
	if !plain {
		e.SysFlag = m.GetSysFlag()
	}
	return e
}
