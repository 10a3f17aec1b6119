package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/datapath/lane"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/internal/datapath/sendorder"
)

// appenderRig is a proxy's Appender before a broker group.
type appenderRig struct {
	*produce.Appender
	t *testing.T
}

// appenderTo returns an appender that takes the first node for the master.
func appenderTo(t *testing.T, nodes ...*node) *appenderRig {
	t.Helper()
	dialer, err := grpcx.NewDialer(grpcx.ClientOptions{})
	testkit.Must(t, err)
	lanes := &lane.Dialer{Dial: dialer.DialOther, MaxMessage: grpcx.DefaultMaxMessage, Log: slog.Default()}
	return appenderWith(t, client.Options{WrapConnection: lanes.Wrap}, nodes...)
}

func appenderWith(t *testing.T, o client.Options, nodes ...*node) *appenderRig {
	t.Helper()
	var addresses []string
	for _, n := range nodes {
		addresses = append(addresses, n.cfg.Listen)
	}
	o.Addresses = addresses
	c, err := client.Dial(t.Context(), o)
	testkit.Must(t, err)
	a := produce.NewAppender(nil, c)
	t.Cleanup(func() {
		a.Close()
		_ = c.Close()
	})
	a.SetMaster(addresses[0])
	return &appenderRig{a, t}
}

// withEachAppender runs a test for each way to a storage. start starts nodes, the first of which may be in the
// appender's process.
func withEachAppender(t *testing.T, test func(t *testing.T, start func(nodes ...*node) *appenderRig)) {
	t.Parallel()
	for _, way := range []string{"in the process", "over gRPC", "with lanes"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			test(t, func(nodes ...*node) *appenderRig {
				nodes[0].inBroker = way == "in the process"
				for _, n := range nodes {
					n.start()
				}
				nodes[0].awaitWritable().awaitSlaves(int32(len(nodes) - 1))
				if way == "over gRPC" {
					return appenderWith(t, client.Options{}, nodes...)
				}
				return appenderTo(t, nodes...)
			})
		})
	}
}

const appendedTopic = "appended"

func putOf(bodies ...string) (p produce.Put) {
	for _, body := range bodies {
		p.Messages = append(p.Messages, produce.Message{Topic: appendedTopic, Body: []byte(body)})
	}
	return p
}

func (r *appenderRig) mustAppend(p produce.Put) []*client.Result {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), testkit.Patience)
	defer cancel()
	results, err := r.Append(ctx, &p)
	if err != nil || len(results) != len(p.Messages) || results[0].GetStatus() != client.StatusOK {
		r.t.Fatalf("%v, %v", results, err)
	}
	return results
}

func TestAnAppenderStoresAllOfAMessage(t *testing.T) {
	withEachAppender(t, func(t *testing.T, start func(...*node) *appenderRig) {
		g := group(t, syncMaster, 1)
		r := start(g...)
		props := map[string]string{"TAGS": "a", "KEYS": "k l", "UNIQ_KEY": "id", "größe": "1"}
		one := r.mustAppend(produce.Put{Messages: []produce.Message{{
			Topic: appendedTopic, Flag: 7, SysFlag: 1, ReconsumeTimes: 3, BornTimestamp: 1234, Body: []byte("one"),
			BornHost: netip.MustParseAddrPort("[2001:db8::1]:7"), Properties: sendgroup.EncodeProperties(props),
		}}})[0]
		batch := r.mustAppend(putOf("two", "three"))
		g[1].awaitQueued(appendedTopic, 3)
		stored := g[1].queued(appendedTopic)
		for i, result := range append([]*client.Result{one}, batch...) {
			m := stored[i]
			if result.GetOffset() != m.GetOffset() || result.GetSize() != m.GetSize() || result.GetAckedSlaves() != 1 ||
				result.GetQueueOffset() != int64(i) || result.GetMessageId() != m.GetMessage().GetProperties()["UNIQ_KEY"] {
				t.Errorf("the result %v is for %v", result, m)
			}
		}
		m := stored[0].GetMessage()
		if !maps.Equal(m.GetProperties(), props) || m.GetFlag() != 7 || m.GetSysFlag()&1 == 0 ||
			m.GetBornTimestamp() != 1234 || stored[0].GetBornHost() != "[2001:db8::1]:7" || stored[0].GetReconsumeTimes() != 3 {
			t.Errorf("stored as %v", stored[0])
		}
		g[1].wantBodies(appendedTopic, "one", "two", "three")
	})
}

func TestAnAppenderNamesWhatItRefuses(t *testing.T) {
	withEachAppender(t, func(t *testing.T, start func(...*node) *appenderRig) {
		n := alone(t)
		r, beyond := start(n), putOf("x")
		beyond.QueueID = 1000
		for field, p := range map[string]produce.Put{
			"message.queue_id": beyond, "message.body": putOf(strings.Repeat("x", int(n.cfg.MaxMessageSize)+1)),
		} {
			_, err := r.Append(t.Context(), &p)
			if e := errdefs.As(err); e == nil || e.Class != errdefs.InvalidArgument || e.Field != field {
				t.Errorf("%s: %v", field, err)
			}
		}
		if end := n.end64(); end != 0 {
			t.Errorf("the log has %d bytes", end)
		}
	})
}

// Every seventh put is refused, which the puts behind it must not pass or overtake.
func TestAnAppenderKeepsTheOrder(t *testing.T) {
	withEachAppender(t, func(t *testing.T, start func(...*node) *appenderRig) {
		g := group(t, syncMaster, 1)
		r := start(g...)
		var lines sendorder.Lines
		var all sync.WaitGroup
		var want []string
		for i := range 30 {
			p, refused := putOf(fmt.Sprint(i)), i%7 == 6
			p.OrderTicket = new(sendorder.Ticket)
			lines.Take(sendorder.Queue{}, p.OrderTicket)
			if refused {
				p.QueueID = 1000
			} else {
				want = append(want, fmt.Sprint(i))
			}
			all.Go(func() {
				defer p.OrderTicket.End()
				if _, err := r.Append(t.Context(), &p); refused != (errdefs.ClassOf(err) == errdefs.InvalidArgument) {
					t.Errorf("put %d: %v", i, err)
				}
			})
		}
		all.Wait()
		g[0].awaitQueued(appendedTopic, len(want))
		g[0].wantBodies(appendedTopic, want...)
	})
}

func TestAnAppenderFollowsTheMaster(t *testing.T) {
	withEachAppender(t, func(t *testing.T, start func(...*node) *appenderRig) {
		g := group(t, syncMaster, 1)
		r := start(g...)
		r.mustAppend(putOf("old"))
		if _, err := g[1].promote(false); err != nil {
			t.Fatal(err)
		}
		g[1].awaitSlaves(1)
		r.mustAppend(putOf("new")) // before SetMaster
		g[1].awaitQueued(appendedTopic, 2)
		g[1].wantBodies(appendedTopic, "old", "new")
	})
}

func hangInTheLog(t *testing.T, disk *memfs.FS) *testkit.Hang {
	return testkit.HangOn(t, disk, func(op memfs.Op) bool {
		return op.Kind == memfs.KindWritev && strings.Contains(op.Name, "commitlog")
	})
}

func TestAnAppenderAnswersDespiteAHungDisk(t *testing.T) {
	withEachAppender(t, func(t *testing.T, start func(...*node) *appenderRig) {
		n := alone(t, func(c *Config) { c.FlushDiskType = syncFlush })
		disk := n.inMemory()
		r := start(n)
		r.mustAppend(putOf("before"))
		hang := hangInTheLog(t, disk)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() {
			p := putOf("hung")
			p.RetryPolicy, p.Messages[0].Properties = produce.RetryEvenIfUnknown, []byte("UNIQ_KEY\x01id\x02")
			_, err := r.Append(ctx, &p)
			ended <- err
		}()
		hang.Await()
		cancel()
		hang.Meanwhile("the end of the put", func() error {
			if err := <-ended; !errors.Is(err, client.ErrOutcomeUnknown) {
				t.Errorf("the put ends with %v", err)
			}
			return nil
		})
		hang.End()
		r.mustAppend(putOf("after"))
		n.awaitQueued(appendedTopic, 3)
		n.wantBodies(appendedTopic, "before", "hung", "after")
	})
}

// appenderBetween returns an appender that uses the first node in its process, and reaches the second over gRPC.
func appenderBetween(t *testing.T, own, other *node) *produce.Appender {
	t.Helper()
	a := appenderTo(t, other).Appender
	a.SetMaster(own.cfg.Listen)
	return a
}

// Puts that wait behind a hung one are not stored later, however many they are. None waits when another master is found.
func TestPutsLeaveAHungStorageOfTheProcess(t *testing.T) {
	t.Parallel()
	hung, other := alone(t, func(c *Config) { c.FlushDiskType = syncFlush }), alone(t).start().awaitWritable()
	disk := hung.inMemory()
	hung.inBroker = true
	hung.start().awaitWritable()
	a := appenderBetween(t, hung, other)
	r := &appenderRig{Appender: a, t: t}
	r.mustAppend(putOf("before"))

	hang, first := hangInTheLog(t, disk), make(chan error)
	go func() {
		p := putOf("hung")
		p.RetryPolicy = produce.NoRetry
		_, err := a.Append(t.Context(), &p)
		first <- err
	}()
	hang.Await()
	hang.Meanwhile("the puts", func() error {
		var late sync.WaitGroup
		for range 4200 { // more than a group holds
			late.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
				defer cancel()
				if _, err := a.Append(ctx, new(putOf("late"))); errdefs.ClassOf(err) != errdefs.DeadlineExceeded ||
					errors.Is(err, client.ErrOutcomeUnknown) {
					t.Errorf("a put behind it ends with %v", err)
				}
			})
		}
		late.Wait()
		a.SetMaster(other.cfg.Listen)
		if err := <-first; !errors.Is(err, client.ErrOutcomeUnknown) || !errors.Is(err, produce.ErrReplaced) {
			t.Errorf("the hung put ends with %v", err)
		}
		_, err := a.Append(t.Context(), new(putOf("elsewhere")))
		return err
	})
	hang.End()
	a.SetMaster(hung.cfg.Listen)
	r.mustAppend(putOf("after"))
	hung.awaitQueued(appendedTopic, 3)
	hung.wantBodies(appendedTopic, "before", "hung", "after")
	other.awaitQueued(appendedTopic, 1)
	other.wantBodies(appendedTopic, "elsewhere")
}

// A put that waits for a slave or a flush is sent again as soon as another master is found, and keeps its place.
func TestAnUnconfirmedPutGoesToTheNextMasterFirst(t *testing.T) {
	t.Parallel()
	for hung, name := range []string{"flush", "slave"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, other := group(t, syncMaster, 1), alone(t).start().awaitWritable()
			g[0].inBroker, g[0].cfg.SlaveTimeout, g[0].cfg.SyncFlushTimeout = true, time.Minute, time.Minute
			g[hung].cfg.FlushDiskType = syncFlush
			disk := g[hung].inMemory()
			g[0].start()
			g[1].start()
			g[0].awaitWritable().awaitSlaves(1)
			a := appenderBetween(t, g[0], other)
			(&appenderRig{Appender: a, t: t}).mustAppend(putOf("before"))

			hang := testkit.HangOn(t, disk, func(op memfs.Op) bool {
				return op.Kind == memfs.KindSync && strings.Contains(op.Name, "commitlog")
			})
			var lines sendorder.Lines
			ended := make(chan error, 2)
			send := func(body string) {
				p := putOf(body)
				p.OrderTicket, p.RetryPolicy = new(sendorder.Ticket), produce.RetryEvenIfUnknown
				p.Messages[0].Properties = []byte("UNIQ_KEY\x01id\x02")
				lines.Take(sendorder.Queue{}, p.OrderTicket)
				go func() {
					defer p.OrderTicket.End()
					_, err := a.Append(t.Context(), &p)
					ended <- err
				}()
			}
			send("first")
			hang.Await()
			a.SetMaster(other.cfg.Listen)
			send("second")
			hang.Meanwhile("the puts", func() error { return errors.Join(<-ended, <-ended) })
			hang.End()
			other.awaitQueued(appendedTopic, 2)
			other.wantBodies(appendedTopic, "first", "second")
		})
	}
}

// A put that is in the log of a lost master may still be repeated, so the next put must not reach the new master first.
func TestAPutWaitsForOneInTheLogOfAnotherMaster(t *testing.T) {
	withEachAppender(t, func(t *testing.T, start func(...*node) *appenderRig) {
		g, other := group(t, syncMaster, 1), alone(t).start().awaitWritable()
		g[0].cfg.SlaveTimeout, g[1].cfg.FlushDiskType = time.Minute, syncFlush
		disk := g[1].inMemory()
		old, next := start(g...), appenderTo(t, other).Appender
		old.mustAppend(putOf("before"))
		hang := testkit.HangOn(t, disk, func(op memfs.Op) bool {
			return op.Kind == memfs.KindSync && strings.Contains(op.Name, "commitlog")
		})
		var lines sendorder.Lines
		puts := []produce.Put{putOf("first"), putOf("second"), putOf("third")}
		for i := range puts {
			puts[i].OrderTicket = new(sendorder.Ticket)
			lines.Take(sendorder.Queue{}, puts[i].OrderTicket)
		}
		ended := make(chan error, 2)
		for _, p := range puts[:2] {
			go func() {
				defer p.OrderTicket.End()
				_, err := old.Append(t.Context(), &p)
				ended <- err
			}()
		}
		hang.Await()
		testkit.Eventually(t, "the second put on its link", func() bool { return puts[2].OrderTicket.StreamAhead() != nil })

		soon, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if r, err := next.Append(soon, &puts[2]); errdefs.ClassOf(err) != errdefs.DeadlineExceeded {
			t.Errorf("the third put has not waited: %v, %v", r, err)
		}
		hang.End()
		testkit.Must(t, errors.Join(<-ended, <-ended))
		(&appenderRig{Appender: next, t: t}).mustAppend(puts[2])
		other.wantBodies(appendedTopic, "third")
	})
}

// A put that was refused may be tried again, so the next put of its line must not be stored before it has ended.
func TestARefusedPutDoesNotCountAsInTheLog(t *testing.T) {
	withEachAppender(t, func(t *testing.T, start func(...*node) *appenderRig) {
		g := group(t, syncMaster, 1)
		g[0].cfg.HA.RefuseWithoutReplicas = true
		r := start(g...)
		r.mustAppend(putOf("before"))
		g[1].stop()
		g[0].awaitSlaves(0)
		var lines sendorder.Lines
		first, second := putOf("first"), putOf("second")
		first.OrderTicket, second.OrderTicket = new(sendorder.Ticket), new(sendorder.Ticket)
		lines.Take(sendorder.Queue{}, first.OrderTicket)
		lines.Take(sendorder.Queue{}, second.OrderTicket)
		if results, err := r.Append(t.Context(), &first); err != nil || client.Stored(results[0].GetStatus()) {
			t.Fatalf("%v, %v", results, err)
		}
		g[1].start()
		g[0].awaitSlaves(1)
		soon, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		if results, err := r.Append(soon, &second); err == nil {
			t.Errorf("the second put has not waited: %v", results)
		}
		r.mustAppend(first)
		r.mustAppend(second)
		g[0].awaitQueued(appendedTopic, 3)
		g[0].wantBodies(appendedTopic, "before", "first", "second")
	})
}
