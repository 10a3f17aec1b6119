package clienttest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/fake"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// Errors as the real storage gives them.
var (
	errNotMaster = errdefs.New(errdefs.FailedPrecondition, errdefs.ReasonNotMaster, "this node is not a writable master")
	errOutside   = errdefs.New(errdefs.OutOfRange, "OFFSET_OUTSIDE", "the offset is outside of the log")
)

// Options say how a Storage begins.
type Options struct {
	// Slave makes it begin as a slave, without a master to name.
	Slave bool
	// Epoch is the number of the storage's last epoch; 0: 1.
	Epoch int64
	// Addr is where it listens; empty: a free loopback port.
	Addr string
	// Queues is the number of queues that messages without a queue go to in turn; 0: 1.
	Queues int
}

// Storage is one node. All methods may be called concurrently.
type Storage struct {
	storagev1.UnimplementedMessageServiceServer
	storagev1.UnimplementedStorageAdminServiceServer
	storagev1.UnimplementedDeliveryServiceServer
	clusterv1.UnimplementedDiscoveryServiceServer

	server *fake.Server
	queues int

	mu     sync.Mutex
	master bool
	named  string // address of the master that NOT_MASTER names
	epoch  int64
	log    []byte
	first  int64 // offset of log[0]
	lists  map[string][]*storagev1.StoredMessage
	turn   int
	share  int32 // messages that a PutStream may have under way at most
	onPut  func(*storagev1.Message) (storagev1.PutStatus, error)
	onTail func(*storagev1.GetStreamRequest) error
	status func(*storagev1.StatusResponse)
	kept   []kept

	waiters    []*waiter
	onDecision func() error

	onGet     func(*storagev1.GetResponse) error
	onPromote func(force bool) (*storagev1.PromoteResponse, error)
	onScrub   func(*storagev1.ScrubRequest) ([]*storagev1.ScrubResponse, error)
	onRepair  func(*storagev1.RepairRequest) ([]*storagev1.RepairResponse, error)

	changed chan struct{} // closed and replaced at each put
}

// Start starts a storage that stops at the end of the test.
func Start(tb testing.TB, o Options) *Storage {
	tb.Helper()
	s := &Storage{
		queues: max(o.Queues, 1), master: !o.Slave, epoch: max(o.Epoch, 1),
		lists: map[string][]*storagev1.StoredMessage{}, changed: make(chan struct{}),
		server: fake.New(tb, o.Addr),
	}
	s.Restart()
	tb.Cleanup(s.Stop)
	return s
}

// Addr returns host:port, the same over restarts.
func (s *Storage) Addr() string { return s.server.Addr() }

// Restart listens and serves again after Stop.
func (s *Storage) Restart() {
	s.server.Serve(nil, s, &storagev1.MessageService_ServiceDesc, &storagev1.StorageAdminService_ServiceDesc,
		&storagev1.DeliveryService_ServiceDesc, &clusterv1.DiscoveryService_ServiceDesc)
}

// Stop breaks all connections and closes the port.
func (s *Storage) Stop() { s.server.Stop() }

// SetMaster sets the role; puts at a slave answer NOT_MASTER and name `master` unless it is "".
func (s *Storage) SetMaster(is bool, master string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.master, s.named = is, master
	s.wake()
}

// SetShare sets how many messages each PutStream may have under way at most; 0: nothing is said.
func (s *Storage) SetShare(messages int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.share = messages
}

// OnPut lets f decide on each message before it is stored: with a status that means not stored, or an error, it is not.
// f is called without locks and may block.
func (s *Storage) OnPut(f func(*storagev1.Message) (storagev1.PutStatus, error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onPut = f
}

// OnGetStream lets f refuse a GetStream.
func (s *Storage) OnGetStream(f func(*storagev1.GetStreamRequest) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onTail = f
}

// OnGet lets f change or fail each answer of Get, and each one that a GetStream is made of. f may block.
func (s *Storage) OnGet(f func(*storagev1.GetResponse) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onGet = f
}

// OnStatus lets f change each Status answer.
func (s *Storage) OnStatus(f func(*storagev1.StatusResponse)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status = f
}

// SetLog replaces the bytes of the log, which then begins at first.
func (s *Storage) SetLog(first int64, log []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.first, s.log = first, slices.Clone(log)
}

// Log returns a copy of the bytes of the log.
func (s *Storage) Log() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.log)
}

// Stored returns the messages of a queue.
func (s *Storage) Stored(topic string, queueID int32) []*storagev1.StoredMessage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.lists[queueKey(topic, queueID)])
}

// Calls returns how often a method, such as "Put", was called.
func (s *Storage) Calls(method string) int { return s.server.Calls(method) }

func queueKey(topic string, queueID int32) string { return fmt.Sprintf("%s %d", topic, queueID) }

// put stores one message or says why not.
func (s *Storage) put(m *storagev1.Message) (*storagev1.PutResult, error) {
	s.mu.Lock()
	onPut, err := s.onPut, s.writable()
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}
	status := storagev1.PutStatus_PUT_STATUS_PUT_OK
	if onPut != nil {
		st, err := onPut(m)
		if err != nil {
			return nil, err
		}
		status = max(st, status)
	}
	if status >= storagev1.PutStatus_PUT_STATUS_IN_SYNC_REPLICAS_NOT_ENOUGH {
		return &storagev1.PutResult{Status: status, Offset: -1, Reason: "as the test says"}, nil
	}
	r := s.accept(m)
	r.Status = status
	if parts := strings.Split(m.GetProperties()[record.PropertyTraceParent], "-"); len(parts) == 4 {
		r.TraceId = &parts[1]
	}
	if status != storagev1.PutStatus_PUT_STATUS_PUT_OK {
		r.Reason = "as the test says"
	}
	return r, nil
}

// writable, store and wake are called with mu held.
func (s *Storage) writable() error {
	switch {
	case s.master:
		return nil
	case s.named != "":
		return errNotMaster.With("master", s.named)
	}
	return errNotMaster
}

func (s *Storage) store(m *storagev1.Message) *storagev1.PutResult {
	queue := m.GetQueueId()
	if m.QueueId == nil {
		queue = int32(s.turn % s.queues)
		s.turn++
	}
	key := queueKey(m.GetTopic(), queue)
	stored := &storagev1.Message{}
	proto.Merge(stored, m)
	stored.QueueId = &queue
	const when = 1_700_000_000_000
	r := &storagev1.PutResult{
		Offset: s.first + int64(len(s.log)), Size: int32(len(m.GetBody())), QueueId: queue, QueueOffset: int64(len(s.lists[key])),
		OffsetMessageId: fmt.Sprintf("7F00000100002A9F%016X", s.first+int64(len(s.log))), MessageId: fmt.Sprintf("ID%d", len(s.log)), StoreTimestamp: when,
	}
	if id := m.GetProperties()[record.PropertyUniqueKey]; id != "" {
		r.MessageId = id
	}
	s.log = append(s.log, m.GetBody()...)
	s.lists[key] = append(s.lists[key], &storagev1.StoredMessage{
		Message: stored, Offset: r.GetOffset(), Size: r.GetSize(), QueueOffset: r.GetQueueOffset(), StoreTimestamp: when,
		BornHost: "127.0.0.1:5000", StoreHost: "127.0.0.1:10911", OffsetMessageId: r.GetOffsetMessageId(),
		ReconsumeTimes: m.GetReconsumeTimes(),
	})
	s.wake()
	return r
}

func (s *Storage) wake() {
	close(s.changed)
	s.changed = make(chan struct{})
}
