package parity

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// The clients, the kinds of consumers, the ways to send, and the outcomes of transactions.
const (
	classic, grpc = "classic", "grpc"

	push, orderly, broadcast, pull = "push", "orderly", "broadcast", "pull"
	grpcPush, grpcFIFO, grpcSimple = "grpc-push", "grpc-fifo", "grpc-simple"
	grpcLite                       = "grpc-lite"

	plainly, async, oneway, batch, transaction = "sync", "async", "oneway", "batch", "transaction"

	commit, rollback, unknown, throws = "commit", "rollback", "unknown", "throws"
)

// The topics of a scenario: the sender writes to in, a relay to out, and the third is never created.
const in, out, absent = "in", "out", "absent"

// If a server forgets an acknowledgement, the message comes again after shortInvisible and at most revivalLag more.
const shortInvisible, revivalLag = 15 * time.Second, 5 * time.Second

// bulk is BULK of Play.java: the messages of a larger batch are only counted.
const bulk = 16

// scenario is what one application does. In its texts x{3} stands for xxx.
type scenario struct {
	Type      string `json:"type"` // of the topic in
	Queues    int32  `json:"queues"`
	Window    bool   `json:"window,omitempty"`    // on Tandem both topics have dedup.window
	LongNames bool   `json:"longNames,omitempty"` // topics and groups have the longest names that RocketMQ takes
	Sender    string `json:"sender"`              // its client
	// Checker is how checkers misbehave: all are "slow", or each "counts" by the number of the check, or the
	// sender's checker "throws" or "hangs".
	Checker   string     `json:"checker,omitempty"`
	Peer      bool       `json:"peer,omitempty"` // a second instance answers checks too
	Consumers []consumer `json:"consumers,omitempty"`
	Steps     []step     `json:"steps,omitempty"`
}

// consumer is a consumer group. It has one member, unless Members is set.
type consumer struct {
	Name  string `json:"name"`
	Kind  string `json:"kind"`
	Topic string `json:"topic"`
	Tags  string `json:"tags,omitempty"`
	SQL   string `json:"sql,omitempty"`
	Deaf  bool   `json:"deaf,omitempty"` // it may get no message at all, so the sender does not wait for it
	Late  bool   `json:"late,omitempty"` // it starts after the last send
	// Retries is the most that its group allows. Without any, its listener never fails.
	Retries int32 `json:"retries,omitempty"`
	// Failure is how the listener fails: by its result, or it "throws", or it "gives up" and asks for no retry.
	Failure string `json:"failure,omitempty"`
	// Relay is what it sends on to the topic out: the "same" object, a "copy", or the same object "later", after it
	// has sent it twice with a delay to its own topic.
	Relay       string `json:"relay,omitempty"`
	Batch       int    `json:"batch"` // messages that it asks for at once
	InvisibleMs int64  `json:"invisibleMs,omitempty"`
	// ByPriority says that the order of all its deliveries is compared.
	ByPriority bool `json:"byPriority,omitempty"`
	// LiteTopics are the subscriptions of a lite consumer, and Model is the model of its group.
	LiteTopics []string `json:"liteTopics,omitempty"`
	Model      string   `json:"model,omitempty"`
	// Members is the size of a lite group whose subscriptions are made by steps.
	Members   int    `json:"members,omitempty"`
	RewindsAt string `json:"rewindsAt,omitempty"` // an attribute that is true for the group
}

// step is one send, and what the application does with its message later. With Change it is no send.
type step struct {
	Label string `json:"label"` // begins the body; two steps with one label have the same body
	How   string `json:"how"`
	Count int    `json:"count,omitempty"` // of a batch
	Again string `json:"again,omitempty"` // the label of an earlier step, whose object is sent again
	Topic string `json:"topic"`
	Limit string `json:"limit,omitempty"` // the name of the limit that it comes near

	Tag            string            `json:"tag,omitempty"`
	Keys           []string          `json:"keys,omitempty"`
	Properties     map[string]string `json:"properties,omitempty"`
	MoreProperties int               `json:"moreProperties,omitempty"`
	Flag           int32             `json:"flag,omitempty"`
	Size           int               `json:"size,omitempty"`
	Noise          bool              `json:"noise,omitempty"` // the body cannot be compressed
	OrderKey       string            `json:"orderKey,omitempty"`
	LiteTopic      string            `json:"liteTopic,omitempty"`
	Priority       *int32            `json:"priority,omitempty"`

	Level   int    `json:"level,omitempty"`
	Timer   string `json:"timer,omitempty"` // how DelayMs is given: as the time "at", in "ms" or in "seconds"
	DelayMs int64  `json:"delayMs,omitempty"`
	Cancel  string `json:"cancel,omitempty"` // by "recall", or by a message with its "key"

	Local    string `json:"local,omitempty"`    // what the sender says after its local transaction
	Truth    string `json:"truth,omitempty"`    // what checkers find after it
	Slow     bool   `json:"slow,omitempty"`     // the local transaction lasts until a check was answered
	Early    string `json:"early,omitempty"`    // what checkers say until then, if not unknown
	Unknowns int    `json:"unknowns,omitempty"` // the first checks bring no decision

	Fails  int   `json:"fails,omitempty"`  // the first attempts of a listener fail
	WorkMs int64 `json:"workMs,omitempty"` // of each attempt

	Change *change `json:"change,omitempty"`
	// Finished is how many deliveries succeed in a group with Members, up to and through this step.
	Finished int `json:"finished,omitempty"`
}

// String has a line for the scenario, and one for each consumer and step.
func (s scenario) String() string {
	head := s
	head.Consumers, head.Steps = nil, nil
	var lines strings.Builder
	encoder := json.NewEncoder(&lines)
	encoder.SetEscapeHTML(false)
	must.Do(encoder.Encode(head))
	for _, c := range s.Consumers {
		must.Do(encoder.Encode(c))
	}
	for _, st := range s.Steps {
		must.Do(encoder.Encode(st))
	}
	return strings.TrimSpace(lines.String())
}

// stepOf returns the label of a message's step. The messages of a batch are labelled m1.0, m1.1 and so on.
func stepOf(label string) string {
	label, _, _ = strings.Cut(label, ".")
	return label
}

// step returns the last step that sends a message.
func (s scenario) step(label string) step {
	for _, st := range slices.Backward(s.Steps) {
		if st.Label == stepOf(label) {
			return st
		}
	}
	return step{}
}

func (s scenario) consumer(name string) consumer {
	for _, c := range s.Consumers {
		if c.Name == name {
			return c
		}
	}
	return consumer{}
}

func (c consumer) byGRPC() bool { return strings.HasPrefix(c.Kind, grpc) }

func (c consumer) ordered() bool { return c.Kind == orderly || c.Kind == grpcFIFO }

// checked reports whether a check must come. Other transactions are checked only by chance.
func (st step) checked() bool { return st.Slow || st.Local == unknown || st.Local == throws }

// comesDue reports whether the time of the message comes while the scenario is played.
func (st step) comesDue() bool { return st.DelayMs < time.Minute.Milliseconds() }

// arrives reports whether the message is meant for consumers, if its send succeeds.
func (st step) arrives() bool {
	return st.comesDue() && st.Cancel == "" && (st.How != transaction || st.Truth == commit)
}

// watch is for how long after the last send a message may still come that should not.
func (s scenario) watch() (longest time.Duration) {
	for _, st := range s.Steps {
		wait := time.Duration(st.WorkMs) * time.Millisecond
		if st.comesDue() {
			wait += time.Duration(st.DelayMs) * time.Millisecond
		}
		if st.How == transaction {
			wait += transactionTimeout + time.Duration(st.Unknowns+1)*checkInterval
		}
		if st.Truth == unknown {
			wait += checkMax * checkInterval
		}
		longest = max(longest, wait)
	}
	for _, c := range s.Consumers {
		if c.InvisibleMs == shortInvisible.Milliseconds() {
			longest += shortInvisible + revivalLag
		}
	}
	return longest
}

// quick reports whether the scenario waits little enough for CI. RocketMQ serves a wildcard group only after the
// client's first list of its lite topics, which comes after 30 s.
func (s scenario) quick() bool {
	return s.Consumers[0].Model != wildcard && s.watch() < checkMax*checkInterval
}

// names returns the names on the server of all topics and groups of a play, by their roles. The length of a name is
// the same in all plays, since it counts towards limits.
func (s scenario) names(number, round int) map[string]string {
	const longestTopic, longestGroup = 127, 120
	names := map[string]string{}
	add := func(longest int, roles ...string) {
		for _, role := range roles {
			names[role] = fmt.Sprintf("p%06d-%d-%s-", number, round, role)
			if s.LongNames {
				names[role] += strings.Repeat("n", longest-len(names[role]))
			}
		}
	}
	add(longestTopic, in, out, absent)
	add(longestGroup, "senders", "transactions", "relays")
	for _, c := range s.Consumers {
		add(longestGroup, c.Name, deadPrefix+c.Name)
	}
	return names
}

// deadPrefix makes the role of the group that reads a consumer's dead letters.
const deadPrefix = "dead-"
