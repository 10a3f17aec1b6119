package app

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/internal/datapath/inprocess"
	"github.com/tandemlog/tandem/services/internal/datapath/lane"
)

// consuming is a consume.Client with the services behind it.
type consuming struct {
	*readRig
	consume.Client
	inProcess, onLanes bool
}

// withEachConsumer runs a test for each way to a storage.
func withEachConsumer(t *testing.T, test func(*testing.T, consuming)) {
	t.Parallel()
	for _, way := range []string{"over gRPC", "on lanes", "in the process"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			inProcess := way == "in the process"
			r := startReadRig(t, inProcess)
			if offered := inprocess.CoordinatorFinder(nil)(r.cfg.ConfigSync.Advertise) != nil; offered != inProcess {
				t.Fatalf("the coordinator is offered: %v", offered)
			}
			storage := client.Options{Addresses: []string{r.cfg.Storage.Advertise}}
			if way == "on lanes" {
				storage.WrapConnection = onlyLanes(t)
			}
			c, err := coordinator.Dial(coordinator.Options{
				Storage:   storage,
				Config:    config.Options{Addresses: []string{r.cfg.ConfigSync.Advertise}},
				InProcess: inprocess.CoordinatorFinder(nil), InProcessStorage: inprocess.StorageFinder(nil),
			})
			r.must(err)
			t.Cleanup(func() { _ = c.Close() })
			test(t, consuming{r, consume.NewClient(nil, c), inProcess, way == "on lanes"})
		})
	}
}

// onlyLanes returns a client.Options.WrapConnection that repeats each read until a lane has carried it.
func onlyLanes(t *testing.T) func(string, grpc.ClientConnInterface) grpc.ClientConnInterface {
	t.Helper()
	lanes := &lane.Dialer{
		MaxMessage: grpcx.DefaultMaxMessage, Log: slog.Default(),
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		},
	}
	return func(addr string, conn grpc.ClientConnInterface) grpc.ClientConnInterface {
		return untilALaneCarries{lanes.Wrap(addr, withoutReads{conn})}
	}
}

var errNoLane = errors.New("no lane has carried the read")

type withoutReads struct{ grpc.ClientConnInterface }

func (c withoutReads) Invoke(ctx context.Context, method string, req, reply any, opts ...grpc.CallOption) error {
	if method == storagev1.MessageService_Get_FullMethodName || method == storagev1.MessageService_GetMany_FullMethodName {
		return errNoLane
	}
	return c.ClientConnInterface.Invoke(ctx, method, req, reply, opts...)
}

type untilALaneCarries struct{ grpc.ClientConnInterface }

func (c untilALaneCarries) Invoke(ctx context.Context, method string, req, reply any, opts ...grpc.CallOption) error {
	for {
		err := c.ClientConnInterface.Invoke(ctx, method, req, reply, opts...)
		if !errors.Is(err, errNoLane) || !backoff.Sleep(ctx, time.Millisecond) {
			return err
		}
	}
}

func (c consuming) read(req *storagev1.GetRequest) (consume.ReadResult, error) {
	req.Topic = cmp.Or(req.GetTopic(), "orders")
	return c.Read(c.bounded(), &coordinator.Serving{}, req, consume.Padding{Front: 100, PerRecord: 50})
}

func TestConsumerReadsRecords(t *testing.T) {
	withEachConsumer(t, func(t *testing.T, c consuming) {
		c.store(6)
		for _, tc := range []struct {
			req  *storagev1.GetRequest
			want string
		}{
			{&storagev1.GetRequest{}, "FOUND [0 1 2 3 4 5] 6"},
			{&storagev1.GetRequest{QueueOffset: 1, MaxMessages: 2}, "FOUND [1 2] 3"},
			{&storagev1.GetRequest{MaxBytes: 1}, "FOUND [0] 1"},
			{&storagev1.GetRequest{TagFilter: "BB"}, "FOUND [1 3 5] 6"},
			{&storagev1.GetRequest{TagFilter: "BB", MaxMessages: 1}, "NO_MATCHED_MESSAGE [] 1"},
			{&storagev1.GetRequest{TagFilter: "other"}, "NO_MATCHED_MESSAGE [] 6"},
			{&storagev1.GetRequest{QueueOffset: 6}, "NO_NEW_MESSAGE [] 6"},
			{&storagev1.GetRequest{QueueOffset: 9}, "OFFSET_OVERFLOW [] 6"},
		} {
			got, err := c.read(tc.req)
			c.must(err)
			var offsets []int64
			at := 100
			for _, rec := range got.GetRecords() {
				var v record.View
				_, _, err := record.CheckView(rec, 0, record.CheckOptions{CRC: true}, &v)
				c.must(err)
				if !bytes.Equal(v.Body, orderOf(v.QueueOffset).GetBody()) {
					t.Errorf("%v: the body at %d is %.20q", tc.req, v.QueueOffset, v.Body)
				}
				if (c.inProcess || c.onLanes) && &(*got.Buffer)[at] != &rec[0] {
					t.Errorf("%v: the record %d is not at byte %d of the buffer", tc.req, v.QueueOffset, at)
				}
				offsets, at = append(offsets, v.QueueOffset), at+record.PatchedSize(&v, 50)
			}
			status := strings.TrimPrefix(got.GetStatus().String(), "GET_STATUS_")
			if is := fmt.Sprint(status, " ", offsets, got.GetNextQueueOffset()); is != tc.want {
				t.Errorf("%v: %s, want %s", tc.req, is, tc.want)
			}
		}
	})
}

func TestAWideReadHasTheRecordsOfAUsualOne(t *testing.T) {
	withEachConsumer(t, func(t *testing.T, c consuming) {
		c.store(pullSize)
		for _, tags := range []string{"", "BB", "other"} {
			want, err := c.read(&storagev1.GetRequest{MaxMessages: pullSize, TagFilter: tags})
			c.must(err)
			got, err := c.read(&storagev1.GetRequest{MaxMessages: pullSize + 1, TagFilter: tags})
			if err != nil || !proto.Equal(got.GetResponse, want.GetResponse) {
				t.Errorf("tags %q: %d records, %v", tags, len(got.GetRecords()), err)
			}
		}
	})
}

// The proxy overwrites the buffer of each answer, which must therefore have no record of a later pull. The tags of the
// messages have the same hash, so the storage drops records after it has chosen their buffers.
func TestAnswersOfAReadAheadShareNoBuffer(t *testing.T) {
	withEachConsumer(t, func(t *testing.T, c consuming) {
		const stored = 300
		c.store(stored)
		room := consume.Padding{Front: 100, PerRecord: 50}
		for _, tc := range []struct {
			tags  string
			sizes []int32
			step  int64
		}{{"", []int32{8}, 1}, {"", []int32{8, 8, 8, 3, 16}, 1}, {"BB", []int32{8}, 2}, {"BB", []int32{1, 4}, 2}} {
			by, next, want := new(coordinator.Serving), int64(0), tc.step-1
			for i := 0; next < stored; i++ {
				got, err := c.Read(c.bounded(), by, &storagev1.GetRequest{
					Topic: "orders", QueueOffset: next, TagFilter: tc.tags, MaxMessages: tc.sizes[i%len(tc.sizes)], MaxBytes: 1 << 20,
				}, room)
				c.must(err)
				for _, raw := range got.GetRecords() {
					var v record.View
					if _, _, err := record.CheckView(raw, 0, record.CheckOptions{CRC: true}, &v); err != nil || v.QueueOffset != want {
						t.Fatalf("%v: the record %d is read as %d, %v", tc, want, v.QueueOffset, err)
					}
					want += tc.step
				}
				if next = got.GetNextQueueOffset(); got.Buffer != nil {
					clear(*got.Buffer)
				} else if len(tc.sizes) == 1 && tc.tags == "" && (c.inProcess || c.onLanes) {
					t.Fatalf("the pull that ends at %d has no buffer of its own", next)
				}
			}
			if want < stored {
				t.Errorf("%v: the records from %d on are missing", tc, want)
			}
		}
	})
}

func TestConsumerRefusesReads(t *testing.T) {
	withEachConsumer(t, func(t *testing.T, c consuming) {
		c.store(1)
		_, err := c.read(&storagev1.GetRequest{MaxMessages: -1})
		if e := errdefs.As(err); e == nil || e.Class != errdefs.InvalidArgument || e.Field != "max_messages" {
			t.Errorf("a negative count: %v", err)
		}
		got, err := c.read(&storagev1.GetRequest{})
		c.must(err)
		other := &coordinator.Serving{EpochId: got.GetEpochId() ^ 1}
		_, err = c.Read(c.bounded(), other, &storagev1.GetRequest{Topic: "orders"}, consume.Padding{})
		if !errors.Is(err, coordinator.ErrOtherLog) {
			t.Errorf("a position in another log: %v", err)
		}
	})
}

func TestConsumerGetsNoDamagedRecord(t *testing.T) {
	withEachConsumer(t, func(t *testing.T, c consuming) {
		stored := c.store(3)
		f, err := os.OpenFile(filepath.Join(c.cfg.StorePathRootDir, "commitlog", fmt.Sprintf("%020d", 0)), os.O_RDWR, 0)
		c.must(err)
		const inFlag, inBody = 16, 500
		for i, at := range []int64{inBody, inFlag} {
			_, err = f.WriteAt([]byte("!"), stored[i].GetOffset()+at)
			c.must(err)
			got, err := c.read(&storagev1.GetRequest{QueueOffset: int64(i)})
			if !errors.Is(err, record.ErrCorrupt) || len(got.GetRecords()) > 0 {
				t.Errorf("damage at byte %d: %d records, %v", at, len(got.GetRecords()), err)
			}
		}
		c.must(f.Close())
		if logged := c.log.String(); !strings.Contains(logged, "MessageService/Get code=DataLoss") {
			t.Errorf("the damage is not logged:\n%s", c.log.Tail())
		}
		if got, err := c.read(&storagev1.GetRequest{QueueOffset: 2}); err != nil || len(got.GetRecords()) != 1 {
			t.Errorf("behind the damage: %d records, %v", len(got.GetRecords()), err)
		}
	})
}

func TestAReceiveGoesAroundDamage(t *testing.T) {
	withEachConsumer(t, func(t *testing.T, c consuming) {
		stored := c.store(5)
		node, err := c.storage.Admin(c.cfg.Storage.Advertise)
		c.must(err)
		_, err = node.FlushNow(c.bounded())
		c.must(err)
		const inBody, inOffsetOfUnit3 = 500, 3*20 + 1
		places := map[string]int64{"commitlog": stored[1].GetOffset() + inBody, "consumequeue/orders/0": inOffsetOfUnit3}
		for dir, at := range places {
			f, err := os.OpenFile(filepath.Join(c.cfg.StorePathRootDir, dir, fmt.Sprintf("%020d", 0)), os.O_RDWR, 0)
			c.must(err)
			_, err = f.WriteAt([]byte("!"), at)
			c.must(errors.Join(err, f.Close()))
		}
		if _, what := c.lease("g", "orders", 3); !slices.Equal(what, []string{"0/1", "2/1", "4/1"}) {
			t.Errorf("leased %v", what)
		}
		status, err := node.Status(c.bounded())
		if d := status.GetDamage(); d.GetRecords() != 1 || d.GetUnits() != 1 {
			t.Errorf("the status has %v, %v", d, err)
		}
	})
}

// lease waits for n messages of a topic, and returns their handles and what they are.
func (c consuming) lease(group, topic string, n int) (handles, what []string) {
	for len(handles) < n {
		b, err := c.Receive(c.bounded(), coordinator.Request{
			Group: group, Topic: topic, Start: coordinator.StartEarliest, Wait: testkit.Patience,
		})
		c.must(err)
		if len(b.Messages) == 0 {
			c.Fatalf("%s has only %v", topic, what)
		}
		b.Confirm(c.bounded(), len(b.Messages))
		for _, d := range b.Messages {
			body := d.GetMessage().GetBody()
			handles, what = append(handles, d.Handle), append(what, fmt.Sprintf("%s/%d", body[len(body)-1:], d.Attempt))
		}
	}
	return handles, what
}

func TestConsumerLeasesAndSettles(t *testing.T) {
	withEachConsumer(t, func(t *testing.T, c consuming) {
		c.store(3)
		handles, what := c.lease("g", "orders", 3)
		if !slices.Equal(what, []string{"0/1", "1/1", "2/1"}) {
			t.Fatalf("leased %v", what)
		}
		errs := c.Ack(c.bounded(), "g", "orders", handles[0], "forged")
		if errs[0] != nil || !errors.Is(errs[1], coordinator.ErrInvalidHandle) {
			t.Errorf("acknowledged: %v", errs)
		}
		c.must(c.DeadLetter(c.bounded(), "g", "orders", handles[1]))
		c.must(c.ChangeInvisible(c.bounded(), "g", "orders", handles[2], time.Millisecond))
		if _, what = c.lease("g", "orders", 1); !slices.Equal(what, []string{"2/2"}) {
			t.Errorf("leased again: %v", what)
		}
		var dead consume.ReadResult
		testkit.Eventually(t, "the dead letter", func() bool {
			var err error
			dead, err = c.read(&storagev1.GetRequest{Topic: "%DLQ%g"})
			c.must(err)
			return len(dead.GetRecords()) > 0
		})
		if len(dead.GetRecords()) != 1 || !bytes.Contains(dead.GetRecords()[0], orderOf(1).GetBody()) {
			t.Errorf("the dead letters are %.200q", dead.GetRecords())
		}
	})
}

func TestConsumerWaitsForALease(t *testing.T) {
	withEachConsumer(t, func(t *testing.T, c consuming) {
		req := coordinator.Request{Group: "g", Topic: "orders", Start: coordinator.StartEarliest, Wait: time.Millisecond}
		if b, err := c.Receive(c.bounded(), req); err != nil || len(b.Messages) > 0 {
			t.Fatalf("an empty topic: %v, %v", b, err)
		}
		req.Wait = testkit.Patience
		ctx, cancel := context.WithCancel(c.bounded())
		defer time.AfterFunc(20*time.Millisecond, cancel).Stop()
		if _, err := c.Receive(ctx, req); !errors.Is(err, context.Canceled) {
			t.Errorf("a lease that is given up: %v", err)
		}
		req.Topic = "unknown"
		if _, err := c.Receive(c.bounded(), req); !errors.Is(err, coordinator.ErrTopicNotFound) {
			t.Errorf("an unknown topic: %v", err)
		}
	})
}
