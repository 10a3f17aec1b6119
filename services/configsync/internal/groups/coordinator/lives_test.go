package coordinator

import (
	"cmp"
	"context"
	"io"
	"math"
	"testing"
	"testing/synctest"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite/expiry"
	"github.com/tandemlog/tandem/services/configsync/internal/rpc/offset"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/deletion"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
)

// mortal is a storage in which the lite topic a can expire.
type mortal struct {
	*rig
	otherCalls

	created   int64 // when the present incarnation of a began, ms since 1970
	afterLook func()
}

// otherCalls are the calls that the tests with a mortal do not make.
type otherCalls struct {
	otherQueues
	expiry.Storage
}

type otherQueues struct{ offset.StorageQueues }

// withMortal restarts the coordinator with such a storage, and subscribes the member one to a and b.
func (r *rig) withMortal() *mortal {
	m := &mortal{rig: r}
	r.storage = m
	r.expiry = &expiry.Expirer{Tables: r.tables, Storage: m, Deletions: idleLives{}, MinuteLength: time.Hour}
	r.handOver(0)
	r.bind()
	r.subscribe("one", "a", "b")
	r.expectLite("one", "")
	return m
}

// reuse lets a expire, and gives its next life four messages.
func (m *mortal) reuse() {
	m.mu.Lock()
	delete(m.positions, place{inT("a"), 0})
	m.created = time.Now().UnixMilli()
	m.mu.Unlock()
	m.put(liteexpiry.Topic, 0, 1)
	m.putLite("a", 4)
	synctest.Wait()
}

// expectNextLife receives all messages that reuse has sent, and nothing else.
func (m *mortal) expectNextLife() {
	m.t.Helper()
	pass(3 * saveInterval)
	m.subscribe("one", "a", "b")
	got, err := m.tryLite("one", &request{Wait: seconds(60)})
	m.check(err == nil && got.text == "a0 a1 a2 a3", "the member has got %q (%v), want a0 to a3", got.text, err)
}

// look returns the bounds that a had before afterLook, which runs once.
func (m *mortal) look() storageclient.Bounds {
	b := m.ends(math.MaxInt64)[inT("a")][0]
	if after := m.afterLook; after != nil {
		m.afterLook = nil
		after()
	}
	return b
}

func (m *mortal) ListBounds(ctx context.Context, topic string, below int64) (storageclient.BoundsByTopic, error) {
	if topic != inT("a") {
		return m.rig.ListBounds(ctx, topic, below)
	}
	return storageclient.BoundsByTopic{topic: {0: m.look()}}, nil
}

func (m *mortal) CheckNotBeyondEnd(_ context.Context, topic string, _ int32, offset int64) error {
	if topic == inT("a") && offset > m.look().Max {
		return storageclient.ErrBeyondEnd
	}
	return nil
}

func (m *mortal) LiteTopics(context.Context, string, string) (map[string]storageclient.LiteTopic, error) {
	created := m.created
	return map[string]storageclient.LiteTopic{"a": {Bounds: m.look(), CreatedAt: created}}, nil
}

func (m *mortal) AllLiteQueues(context.Context) (map[string]*storagev1.Queue, error) {
	return map[string]*storagev1.Queue{inT("a"): {MaxQueueOffset: m.look().Max, CreatedTimestamp: m.created}}, nil
}

func (m *mortal) Get(ctx context.Context, req *storagev1.GetRequest) (*storagev1.GetResponse, error) {
	resp, err := m.rig.Get(ctx, req)
	for _, stored := range resp.GetMessages() {
		stored.Message.Body = liteexpiry.AppendQueueName(nil, inT("a"))
	}
	return resp, err
}

// commitStream is a stream with one request.
type commitStream struct {
	configsyncv1.OffsetService_CommitStreamServer
	ctx func() context.Context
	req *configsyncv1.CommitStreamRequest
}

func (s *commitStream) Context() context.Context                    { return s.ctx() }
func (*commitStream) Send(*configsyncv1.CommitStreamResponse) error { return nil }

func (s *commitStream) Recv() (req *configsyncv1.CommitStreamRequest, _ error) {
	if req, s.req = s.req, nil; req == nil {
		return nil, io.EOF
	}
	return req, nil
}

func TestAnOffsetThatIsCheckedBeforeAnExpiryHidesNothingOfTheNextLife(t *testing.T) {
	at := &configsyncv1.ConsumerOffset{Group: "G", Topic: inT("a"), Offset: 3}
	batch := []*configsyncv1.ConsumerOffset{{Group: "G", Topic: "T"}, at}
	reset := func(topic string) func(*rig, *offset.Service) (any, error) {
		return func(r *rig, s *offset.Service) (any, error) {
			end := &configsyncv1.ResetRequest_Latest{Latest: true}
			return s.Reset(r.ctx(), &configsyncv1.ResetRequest{Group: "G", Topic: topic, To: end})
		}
	}
	for name, write := range map[string]func(*rig, *offset.Service) (any, error){
		"an offset option": func(r *rig, _ *offset.Service) (any, error) {
			end := &configsyncv1.LiteStart{Place: &configsyncv1.LiteStart_Tail{}}
			return r.trySync("one", &liteRequest{Add: []string{"a"}, Asked: true, Start: end})
		},
		"a commit": func(r *rig, s *offset.Service) (any, error) {
			return s.Commit(r.ctx(), &configsyncv1.CommitRequest{Offset: at, Durable: true})
		},
		"a batch": func(r *rig, s *offset.Service) (any, error) {
			return s.CommitBatch(r.ctx(), &configsyncv1.CommitBatchRequest{Offsets: batch})
		},
		"a stream": func(r *rig, s *offset.Service) (any, error) {
			req := &configsyncv1.CommitStreamRequest{Sequence: 1, Offsets: batch}
			return nil, s.CommitStream(&commitStream{ctx: r.ctx, req: req})
		},
		"a reset of the lite topic": reset(inT("a")),
		"a reset of the parent":     reset("T"),
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				m := r.withMortal()
				s := offset.New(r.tables, r.tables, &deletion.Deleter{Tables: r.tables, Leader: r}, servingRole{r}, m)
				s.Coordinator = r.c
				r.putLite("a", 3)
				pass(saveInterval)
				m.afterLook = m.reuse
				_, err := write(r, s)
				r.must(cmp.Or(err, r.tables.FlushCommits(r.ctx())))
				m.expectNextLife()
			})
		})
	}
}

type servingRole struct{ *rig }

func (servingRole) CheckReadable(context.Context) error { return nil }

func TestAReportThatIsRepeatedAfterACrashFinishesNothingOfTheNextLife(t *testing.T) {
	simulate(t, func(r *rig) {
		m := r.withMortal()
		snapshot := r.snapshot()
		r.putLite("a", 3)
		r.putLite("b", 2)
		held := r.expectLite("one", "a0 a1 a2 b0 b1")
		m.reuse()
		r.restart(snapshot, r.log.ReadableOffset)
		r.ack(held...)
		m.expectNextLife()
	})
}

func TestAReportAboutTheNextLifeCountsAfterACrash(t *testing.T) {
	simulate(t, func(r *rig) {
		m := r.withMortal()
		snapshot := r.snapshot()
		m.reuse()
		held := r.expectLite("one", "a0 a1 a2 a3")
		r.restart(snapshot, r.log.ReadableOffset)
		r.ack(held...)
		pass(time.Minute)
		r.expectLite("one", "")
	})
}

func TestAStandInSavesNoOffsetOfALifeThatItsTableHasEnded(t *testing.T) {
	for when, want := range map[string]int64{"never": 3, "before its log": 0, "while it stands in": 0} {
		t.Run(when, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.withMortal()
				r.putLite("a", 3)
				held := r.expectLite("one", "a0 a1 a2")
				snapshot := r.snapshot()
				if when == "before its log" {
					r.must(r.tables.ExpireLite(r.ctx(), []string{inT("a")}, 1))
				}
				r.loseMaster(snapshot)
				if when == "while it stands in" {
					r.must(r.tables.ExpireLite(r.ctx(), []string{inT("a")}, 1))
				}
				r.ack(held...)
				pass(2 * saveInterval)
				got := r.c.session.Load().savedLiteOffset("G", inT("a"))
				r.check(got == want, "the offset is %d, want %d", got, want)
			})
		})
	}
}

func TestTheSnapshotOfAStandInHidesNothingOfTheNextLife(t *testing.T) {
	simulate(t, func(r *rig) {
		m := r.withMortal()
		r.putLite("a", 3)
		held := r.expectLite("one", "a0 a1 a2")
		r.loseMaster(r.snapshot())
		r.ack(held...)
		m.reuse()
		pass(saveInterval)
		r.stop()
		r.must(r.tables.ExpireLite(r.ctx(), []string{inT("a")}, 1))
		r.regainMaster()
		m.expectNextLife()
	})
}

func (*mortal) PrefetchBounds(context.Context, []string) {}

func (*mortal) RecentQueueBounds(context.Context, string, int32) storageclient.Bounds {
	return storageclient.Bounds{}
}
