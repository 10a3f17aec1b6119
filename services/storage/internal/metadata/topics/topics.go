package topics

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics/chunk"
	"github.com/tandemlog/tandem/services/storage/internal/store/dedup"
)

// Options of a View. Zero times get the defaults that are named.
type Options struct {
	Cluster, BrokerName string
	NodeID              int64
	Address             string // of the configsync; empty: none, the view is static
	Queues              int    // of a topic that is created, and of every topic while there is no table
	AutoCreate          bool   // a put to an unknown topic creates it
	Saved               map[string]Saved
	// MayCreate returns nil on the writable master; else why this node creates nothing.
	MayCreate func() error
	// Dial connects to a configsync; the View closes it.
	Dial func(addr string) (*grpc.ClientConn, error)

	Timeout       time.Duration // longest silence in the middle of an answer (10 s)
	CreateTimeout time.Duration // of a put that waits for its topic (5 s)
	Log           *slog.Logger
	Meter         metric.Meter
}

// Saved is what config/topics.json in the storage's folder says of a topic. It counts while there is no table, so that puts go to
// queues that RocketMQ reads.
type Saved struct {
	ReadQueues, WriteQueues, Perm int32
	GraceQueues                   int32
	GraceEnd                      int64 // ms
	DedupWindow                   time.Duration
	DedupSince                    int64 // ms

	Batch bool // of type BatchCQ: a plain queue of it would keep a broker from its start
}

const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = time.Second
)

// View answers what the topic table says. It is safe for concurrent use; Run is called once.
type View struct {
	o       Options
	metrics *metrics
	table   atomic.Pointer[snapshot] // nil: none yet
	saved   *dedup.Windows           // the windows in Options.Saved
	// published grows with each snapshot.
	published *watermark.Mark
	unknown   sync.Once // the warning that there is no table yet

	failure   loglevel.Failure
	creations creations
	ahead     chan struct{} // has an element for each creation that Prepare began

	conns grpcx.Conns
	mu    sync.Mutex // guards st
	st    State
}

// State is what Status shows.
type State struct {
	Address string
	Current bool // the view follows the table; else Reason and Remedy say why not
	Known   bool // there was a table: the last one holds
	Topics  int
	Version chunk.Version
	Updated time.Time // of the last answer that was taken
	Reason  string
	Remedy  string
}

// NewStatic returns the view in which every topic has that many queues, save for those that were saved.
func NewStatic(queues int, saved map[string]Saved) *View {
	return &View{o: Options{Queues: queues, Saved: saved}, saved: windowsOf(saved, false)}
}

func windowsOf(saved map[string]Saved, provisional bool) *dedup.Windows {
	w := &dedup.Windows{ByTopic: map[string]time.Duration{}, Since: map[string]int64{}, Provisional: provisional}
	for topic, t := range saved {
		if t.DedupWindow > 0 {
			w.ByTopic[topic], w.Since[topic] = t.DedupWindow, t.DedupSince
		}
	}
	return w
}

// Windows returns the topics that have the attribute dedup.window.
func (v *View) Windows() *dedup.Windows {
	if s := v.table.Load(); s != nil {
		return s.windows
	}
	return v.saved
}

// New makes a view of the table at o.Address. Run follows it.
func New(o Options) (*View, error) {
	o.Timeout = cmp.Or(o.Timeout, 10*time.Second)
	o.CreateTimeout = cmp.Or(o.CreateTimeout, 5*time.Second)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	o.Log = o.Log.With("component", "topics")
	v := &View{
		o: o, published: watermark.New(0), conns: grpcx.Conns{Dial: o.Dial}, saved: windowsOf(o.Saved, o.Address != ""),
		creations: creations{running: map[string]*creation{}}, ahead: make(chan struct{}, maxAhead),
		st: State{Address: o.Address, Reason: errConnecting.Reason, Remedy: errConnecting.Remedy},
	}
	var err error
	v.metrics, err = newMetrics(o.Meter, v)
	return v, err
}

// WriteQueues returns how many queues of the topic take puts, at least 1; they are numbered from 0. A topic that is not in the
// table is created where that is allowed, which waits, CreateTimeout at most. Errors: ErrNoPermission, ErrNoQueues, ErrNotFound,
// ErrNotCreated, ErrCreations, MayCreate's error, ctx's, or an errdefs.Invalid of field topic.
func (v *View) WriteQueues(ctx context.Context, topic string) (int, error) {
	if v.o.Saved[topic].Batch {
		return 0, v.refused(ErrBatch.With("topic", topic))
	}
	s := v.table.Load()
	if s == nil {
		return v.standard(topic)
	}
	c, ok := s.get(topic)
	if !ok {
		if err := v.create(ctx, topic, true); err != nil {
			return 0, v.refused(err)
		}
		if c, ok = v.table.Load().get(topic); !ok { // it was deleted again
			return 0, v.refused(ErrNotFound.With("topic", topic))
		}
	}
	return v.writeQueues(topic, c)
}

func (v *View) writeQueues(topic string, c config) (int, error) {
	switch {
	case c.perm&chunk.PermWrite == 0:
		return 0, v.refused(ErrNoPermission.WithMsg("the topic takes no sends").With("topic", topic).With("perm", c.perm).
			WithRemedy("permit it: `tandemctl topic update %s --perm rw`%s", topic, v.needs()))
	case c.write < 1:
		return 0, v.refused(ErrNoQueues.With("topic", topic).With("queues", c.write).
			WithRemedy("give it some: `tandemctl topic update %s --write-queues 8`%s", topic, v.needs()))
	}
	return int(c.write), nil
}

// GraceQueue reports whether the topic is in its grace time and its old route has this write queue. It returns the
// queue that takes the put: another one if that one is no longer read.
func (v *View) GraceQueue(topic string, queueID int32) (int32, bool) {
	var c config
	if s := v.table.Load(); s != nil {
		c, _ = s.get(topic)
	} else {
		t := v.o.Saved[topic]
		c = config{t.ReadQueues, t.WriteQueues, t.Perm, t.GraceQueues, t.GraceEnd}
	}
	if queueID < 0 || queueID >= c.graceQueues || time.Now().UnixMilli() >= c.graceEnd || v.o.Saved[topic].Batch {
		return 0, false
	}
	if queueID >= c.read {
		queueID %= c.inUse()
	}
	return queueID, true
}

// ReadQueues returns how many queues of a topic are read; 0 for one that is not in the table.
func (v *View) ReadQueues(topic string) int32 {
	if s := v.table.Load(); s != nil {
		c, _ := s.get(topic)
		return c.read
	}
	return v.o.Saved[topic].ReadQueues
}

// Deleted reports whether a topic that has had messages is deleted: the table lacks it, and it is none of the topics
// that need no entry. known is false while there is no table. The table of a slave may be behind its log.
func (v *View) Deleted(topic string) (deleted, known bool) {
	s := v.table.Load()
	if s == nil {
		return false, false
	}
	_, listed := s.get(topic)
	return !listed && !rocketmq.IsInternalTopic(topic) && !record.IsLight(topic), true
}

// ReadableQueue returns queueID if that queue is both written and read, else another one that is. Permissions do not
// count: a message that was held back is confirmed already. A topic that is not in the table may be created again with
// any number of queues, and gets queue 0.
func (v *View) ReadableQueue(topic string, queueID int32) int32 {
	if s := v.table.Load(); s != nil {
		c, _ := s.get(topic)
		return queueID % c.inUse()
	}
	if t, ok := v.o.Saved[topic]; ok {
		return queueID % config{read: t.ReadQueues, write: t.WriteQueues}.inUse()
	}
	return queueID
}

// needs ends a remedy that takes a config sync service where there is none.
func (v *View) needs() string {
	if v.o.Address != "" {
		return ""
	}
	return ", which needs a config sync service on this folder; its table counts after a restart of this storage"
}

// CheckRead returns nil when the queue may be read; what is not in the table is not judged. Else it is ErrNoPermission, or an
// errdefs.Invalid of field queue_id.
func (v *View) CheckRead(topic string, queueID int32) error {
	var c config
	var ok bool
	if s := v.table.Load(); s != nil {
		c, ok = s.get(topic)
	} else {
		var t Saved
		t, ok = v.o.Saved[topic]
		c = config{read: math.MaxInt32, perm: t.Perm} // earlier puts went to any queue: all may be read
	}
	switch {
	case !ok:
		return nil
	case c.perm&chunk.PermRead == 0:
		return v.refused(ErrNoPermission.WithMsg("the topic may not be read").With("topic", topic).With("perm", c.perm).
			WithRemedy("permit it: `tandemctl topic update %s --perm rw`%s", topic, v.needs()))
	case queueID >= c.read:
		return v.refused(errdefs.Invalid("queue_id", "%d is not a read queue of topic %s, which has %d", queueID, topic, c.read).
			WithRemedy("read another queue, or give it more: `tandemctl topic update %s --read-queues %d`", topic, queueID+1))
	}
	return nil
}

// standard is the rule without a table.
func (v *View) standard(topic string) (int, error) {
	if topic == "" {
		return 0, errdefs.Invalid("topic", "is empty")
	}
	if t, ok := v.o.Saved[topic]; ok {
		return v.writeQueues(topic, config{write: t.WriteQueues, perm: t.Perm})
	}
	if v.o.Queues < 1 {
		return 0, ErrNoQueues.With("topic", topic).With("queues", v.o.Queues).
			WithRemedy("set defaultTopicQueueNums to 1 or more")
	}
	if v.o.Address != "" {
		v.unknown.Do(func() {
			v.o.Log.Warn("the topic table is not known yet: every topic has the default number of queues until the configsync answers",
				slog.String("configsync", v.o.Address), slog.Int("queues", v.o.Queues))
		})
	}
	return v.o.Queues, nil
}

// State returns what Status shows.
func (v *View) State() State {
	v.mu.Lock()
	defer v.mu.Unlock()
	st := v.st
	if s := v.table.Load(); s != nil {
		st.Known, st.Topics, st.Version = true, s.count, s.version
	}
	return st
}

// Close closes the connections, when Run has ended and there are no more puts.
func (v *View) Close() error { return v.conns.Close() }
