package judge

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Numbered names a message of a steady client. A stream has one producer, and is the ordering key of a FIFO message.
type Numbered struct {
	Stream string
	Number int
}

// Nth returns the message of a stream with a number.
func Nth(stream string, number int) Numbered { return Numbered{stream, number} }

// Topic returns the name of the stream up to its first hyphen.
func (m Numbered) Topic() string {
	topic, _, _ := strings.Cut(m.Stream, "-")
	return topic
}

// Event is a line of the history that the steady clients write:
//
//	MILLIS CLIENT WHAT GROUP STREAM NUMBER
//
// A producer writes "sent" or "unsent", with the group "-". A listener writes "began", and then "consumed", "failed" or
// "parked". LocalTransaction has the events of transactions. Events of other kinds are only counted.
type Event struct {
	At                  time.Time
	Client, What, Group string
	Message             Numbered
}

// String returns the line without its end.
func (e Event) String() string {
	return fmt.Sprintf("%d %s %s %s %s %d",
		e.At.UnixMilli(), e.Client, e.What, e.Group, e.Message.Stream, e.Message.Number)
}

func parseEvent(line string) (Event, error) {
	if words := strings.Fields(line); len(words) == 6 {
		millis, badTime := strconv.ParseInt(words[0], 10, 64)
		number, badNumber := strconv.Atoi(words[5])
		if badTime == nil && badNumber == nil {
			return Event{time.UnixMilli(millis), words[1], words[2], words[3], Numbered{words[4], number}}, nil
		}
	}
	return Event{}, fmt.Errorf("the line %q of the history is not MILLIS CLIENT WHAT GROUP STREAM NUMBER", line)
}

// Handling is what the members of a group have done with a message.
type Handling struct {
	Consumed, Failed int
	Parked           bool
	// Began is when a listener last got the message, and First when it was first consumed.
	Began, First time.Time

	line int // of the first consumption
}

type inGroup struct {
	group   string
	message Numbered
}

// eventKind selects events. An empty client or group stands for all.
type eventKind struct{ client, what, group string }

// Journal is the history that the steady clients have written so far. One goroutine uses it.
type Journal struct {
	Events []Event
	// Sent has the confirmed messages in the order of their confirmations, and SentAt the times of those.
	Sent   []Numbered
	SentAt map[Numbered]time.Time
	// Transactions has the transactions of Transactions.java.
	Transactions map[Numbered]LocalTransaction

	unread   []byte // the beginning of a line
	handling map[inGroup]Handling
	counts   map[eventKind]int
}

// NewJournal returns an empty journal.
func NewJournal() *Journal {
	return &Journal{
		SentAt: map[Numbered]time.Time{}, Transactions: map[Numbered]LocalTransaction{},
		handling: map[inGroup]Handling{}, counts: map[eventKind]int{},
	}
}

// Write takes the next bytes of a history, which may end within a line. After a bad line, each call fails.
func (j *Journal) Write(text []byte) (int, error) {
	j.unread = append(j.unread, text...)
	for {
		line, rest, complete := bytes.Cut(j.unread, []byte("\n"))
		if !complete {
			return len(text), nil
		}
		e, err := parseEvent(string(line))
		if err != nil {
			return 0, err
		}
		j.Add(e)
		j.unread = rest
	}
}

// Add takes the next event.
func (j *Journal) Add(e Event) {
	j.Events = append(j.Events, e)
	for _, client := range []string{"", e.Client} {
		j.counts[eventKind{client, e.What, ""}]++
		j.counts[eventKind{client, e.What, e.Group}]++
	}
	h := j.Handling(e.Group, e.Message)
	switch e.What {
	case "sent":
		j.Sent, j.SentAt[e.Message] = append(j.Sent, e.Message), e.At
		return
	case "began":
		h.Began = e.At
	case "consumed":
		if h.Consumed++; h.Consumed == 1 {
			h.First, h.line = e.At, len(j.Events)
		}
	case "failed":
		h.Failed++
	case "parked":
		h.Parked = true
	default:
		j.addToTransaction(e)
		return
	}
	j.handling[inGroup{e.Group, e.Message}] = h
}

// Handling returns what a group has done with a message.
func (j *Journal) Handling(group string, m Numbered) Handling { return j.handling[inGroup{group, m}] }

// Count returns the number of events of a kind.
func (j *Journal) Count(what string) int { return j.CountOf("", what, "") }

// CountOf is Count for one client and one group. An empty name stands for all.
func (j *Journal) CountOf(client, what, group string) int {
	return j.counts[eventKind{client, what, group}]
}

// Repeats returns the number of consumptions of messages that the same group had consumed before.
func (j *Journal) Repeats() (n int) {
	for _, h := range j.handling {
		n += max(h.Consumed-1, 0)
	}
	return n
}
