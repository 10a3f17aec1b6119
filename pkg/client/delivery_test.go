package client_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

func TestDelaysCopyTheMessageAndReplaceEachOther(t *testing.T) {
	m := &client.Message{
		Topic: "t", QueueId: new(int32), Body: []byte("b"), Properties: map[string]string{"a": "b", "DELAY": "9"},
		Tag: "x", Keys: []string{"k"}, Flag: 1, BornTimestamp: 2, SysFlag: 1, ReconsumeTimes: 3, BornHost: "127.0.0.1:1",
		Routed: new(true), PutId: new(uint64(4)), Repeat: &storagev1.Repeat{AgeMs: 5}, Batch: &storagev1.MessageBatch{},
	}
	for fields, i := m.ProtoReflect().Descriptor().Fields(), 0; i < fields.Len(); i++ {
		if !m.ProtoReflect().Has(fields.Get(i)) {
			t.Errorf("the test does not set %s", fields.Get(i).Name())
		}
	}
	for name, got := range map[string]*client.Message{
		"DELAY":            client.WithDelayLevel(m, 2),
		"TIMER_DELAY_MS":   client.WithDelay(m, 1001*time.Microsecond),
		"TIMER_DELIVER_MS": client.WithDeliveryTime(m, time.UnixMicro(1001)),
	} {
		if !maps.Equal(got.GetProperties(), map[string]string{"a": "b", name: "2"}) {
			t.Errorf("%s: %v", name, got.GetProperties())
		}
		got.Properties = m.GetProperties()
		if !proto.Equal(got, m) || m.GetProperties()["DELAY"] != "9" {
			t.Errorf("%s: %v from %v", name, got, m)
		}
	}
}

func TestDecisionsAreRepeatedUntilAMasterConfirms(t *testing.T) {
	t.Parallel()
	slave, master := clienttest.Start(t, clienttest.Options{Slave: true}), clienttest.Start(t, clienttest.Options{})
	fresh := func() *client.Producer {
		return dial(t, client.Options{}, slave, master).Producer(client.ProducerOptions{})
	}
	ctx, tries := within(t, 20*time.Second), 0
	master.OnDecision(func() error {
		tries++
		if tries%2 == 1 {
			return errdefs.New(errdefs.Unavailable, "NOT_CONFIRMED", "too few slaves")
		}
		return nil
	})
	timed, err := fresh().Put(ctx, client.WithDelay(message(1), time.Hour))
	half, err2 := fresh().PutHalf(ctx, "g", message(2))
	id, err3 := fresh().Recall(ctx, "t", timed.GetRecallHandle())
	err = errors.Join(err, err2, err3, fresh().EndTransaction(ctx, "g", half.GetTransactionId(), client.Commit))
	master.Elapse()
	if err != nil || id != timed.GetMessageId() || !slices.Equal(bodies(master), []string{"000002"}) {
		t.Fatalf("recalled %q, delivered %v: %v", id, bodies(master), err)
	}
	err = fresh().EndTransaction(ctx, "g", half.GetTransactionId(), client.RollBack)
	if calls := master.Calls("EndTransaction"); errdefs.ReasonOf(err) != "TRANSACTION_ENDED" || calls != 3 {
		t.Fatalf("the other outcome: %v, %d calls in all", err, calls)
	}
}

func TestAResentHalfMessageKeepsItsKey(t *testing.T) {
	t.Parallel()
	n, keys := clienttest.Start(t, clienttest.Options{}), make(chan string, 2)
	n.OnPut(func(m *client.Message) (client.Status, error) {
		keys <- m.GetProperties()["UNIQ_KEY"]
		if len(keys) == 1 {
			return 0, errdefs.New(errdefs.Internal, "PANIC", "lost")
		}
		return client.StatusOK, nil
	})
	r, err := dial(t, client.Options{}, n).Producer(client.ProducerOptions{Resend: true}).PutHalf(t.Context(), "g", message(1))
	if err != nil || r.GetTransactionId() == "" || <-keys != r.GetMessageId() {
		t.Fatalf("%v, %v", r, err)
	}
}

func TestChecksFollowTheMaster(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*clienttest.Storage){
		"demoted": func(n *clienttest.Storage) { n.SetMaster(false, "") },
		"killed":  (*clienttest.Storage).Stop,
		"hangs":   func(n *clienttest.Storage) { n.OnStatus(func(*storagev1.StatusResponse) { <-t.Context().Done() }) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old, next := clienttest.Start(t, clienttest.Options{}), electing(t, clienttest.Options{Epoch: 2}, 0)
			ctx, stop := context.WithCancel(within(t, 20*time.Second))
			for i := range 3 {
				if _, err := dial(t, client.Options{}, next).Producer(client.ProducerOptions{}).PutHalf(ctx, "g", message(i)); err != nil {
					t.Error(err)
				}
			}
			next.Elapse()
			decided := 0
			next.OnDecision(func() error {
				decided++
				if decided == 2 {
					stop()
				}
				return nil
			})
			decisions := map[string]client.Decision{"000000": client.Undecided, "000001": client.Commit, "000002": client.RollBack}
			err := dial(t, client.Options{}, old, next).Producer(client.ProducerOptions{}).AnswerChecks(ctx, client.CheckOptions{
				Group: "g",
				Decide: func(_ context.Context, c *client.Check) client.Decision {
					return decisions[string(c.GetMessage().GetMessage().GetBody())]
				},
				OnReady: func(addr string) {
					if addr == old.Addr() {
						lose(old)
					}
				},
			})
			if !errors.Is(err, context.Canceled) || !slices.Equal(bodies(next), []string{"000001"}) || next.Calls("EndTransaction") != 2 {
				t.Fatalf("%v; delivered %v by %d calls", err, bodies(next), next.Calls("EndTransaction"))
			}
		})
	}
}

func TestChecksEndWhenRefusedOrClosed(t *testing.T) {
	t.Parallel()
	c, ctx := dial(t, client.Options{}, clienttest.Start(t, clienttest.Options{})), within(t, 20*time.Second)
	o := client.CheckOptions{
		Decide:  func(context.Context, *client.Check) client.Decision { return client.Undecided },
		OnReady: func(string) { _ = c.Close() },
	}
	if err := c.Producer(client.ProducerOptions{}).AnswerChecks(ctx, o); errdefs.ClassOf(err) != errdefs.InvalidArgument {
		t.Errorf("without a group: %v", err)
	}
	o.Group = "g"
	if err := c.Producer(client.ProducerOptions{}).AnswerChecks(ctx, o); !errors.Is(err, client.ErrClosed) {
		t.Errorf("closed: %v", err)
	}
}
