package app

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/turn"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	groupnode "github.com/tandemlog/tandem/services/internal/node"
)

// countingAppender counts the puts that go over gRPC.
type countingAppender struct {
	groupnode.Appender
	puts atomic.Int64
}

func (c *countingAppender) Append(ctx context.Context, p groupnode.Put) ([]*client.Result, error) {
	c.puts.Add(1)
	return c.Appender.Append(ctx, p)
}

// appenderRig is one of the two implementations of Appender, before a broker group.
type appenderRig struct {
	groupnode.Appender
	t         *testing.T
	inProcess *groupnode.InProcessAppender // nil: the other implementation
	overGRPC  *countingAppender
	refusal   error // of the node in the process
}

// withBothAppenders runs a test against each implementation. start starts nodes, the first in the appender's process.
func withBothAppenders(t *testing.T, test func(t *testing.T, start func(nodes ...*node) *appenderRig)) {
	t.Parallel()
	for name, inProcess := range map[string]bool{"in the process": true, "over gRPC": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, func(nodes ...*node) *appenderRig {
				var addresses []string
				nodes[0].inBroker = inProcess
				for _, n := range nodes {
					addresses = append(addresses, n.start().cfg.Listen)
				}
				nodes[0].awaitWritable().awaitSlaves(int32(len(nodes) - 1))
				c, err := client.Dial(t.Context(), client.Options{Addresses: addresses})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = c.Close() })
				r := &appenderRig{t: t, overGRPC: &countingAppender{Appender: groupnode.AppendOverGRPC(c)}}
				r.Appender = r.overGRPC
				if inProcess {
					r.inProcess = &groupnode.InProcessAppender{Else: r.overGRPC, Refusal: func(string) error { return r.refusal }}
					r.inProcess.SetMaster(addresses[0])
					r.Appender = r.inProcess
				}
				return r
			})
		})
	}
}

const appendedTopic = "appended"

func putOf(bodies ...string) (p groupnode.Put) {
	for _, body := range bodies {
		p.Messages = append(p.Messages, groupnode.Message{Topic: appendedTopic, Body: []byte(body)})
	}
	return p
}

func (r *appenderRig) mustAppend(p groupnode.Put) []*client.Result {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), testkit.Patience)
	defer cancel()
	results, err := r.Append(ctx, p)
	if err != nil || len(results) != len(p.Messages) || results[0].GetStatus() != client.StatusOK {
		r.t.Fatalf("%v, %v", results, err)
	}
	return results
}

// wantNoCalls fails the test if the implementation in the process has used gRPC.
func (r *appenderRig) wantNoCalls() {
	r.t.Helper()
	if n := r.overGRPC.puts.Load(); r.inProcess != nil && n > 0 {
		r.t.Errorf("%d puts went over gRPC", n)
	}
}

func TestAnAppenderStoresAllOfAMessage(t *testing.T) {
	withBothAppenders(t, func(t *testing.T, start func(...*node) *appenderRig) {
		g := group(t, syncMaster, 1)
		r := start(g...)
		props := map[string]string{"TAGS": "a", "KEYS": "k l", "UNIQ_KEY": "id", "größe": "1"}
		one := r.mustAppend(groupnode.Put{Messages: []groupnode.Message{{
			Topic: appendedTopic, Flag: 7, SysFlag: 1, ReconsumeTimes: 3, BornTimestamp: 1234, Body: []byte("one"),
			BornHost: netip.MustParseAddrPort("[2001:db8::1]:7"), Properties: groupnode.EncodeProperties(props),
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
		r.wantNoCalls()
	})
}

func TestAnAppenderNamesWhatItRefuses(t *testing.T) {
	withBothAppenders(t, func(t *testing.T, start func(...*node) *appenderRig) {
		n := alone(t)
		r, beyond := start(n), putOf("x")
		beyond.Queue = 1000
		for field, p := range map[string]groupnode.Put{
			"message.queue_id": beyond, "message.body": putOf(strings.Repeat("x", int(n.cfg.MaxMessageSize)+1)),
		} {
			_, err := r.Append(t.Context(), p)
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
func TestAnAppenderKeepsTheTurns(t *testing.T) {
	withBothAppenders(t, func(t *testing.T, start func(...*node) *appenderRig) {
		g := group(t, syncMaster, 1)
		r := start(g...)
		var lines turn.Lines
		var all sync.WaitGroup
		var want []string
		for i := range 30 {
			p, refused := putOf(fmt.Sprint(i)), i%7 == 6
			p.Turn = new(turn.Turn)
			lines.Take(turn.Queue{}, p.Turn)
			if refused {
				p.Queue = 1000
			} else {
				want = append(want, fmt.Sprint(i))
			}
			all.Go(func() {
				defer p.Turn.End()
				if _, err := r.Append(t.Context(), p); refused != (errdefs.ClassOf(err) == errdefs.InvalidArgument) {
					t.Errorf("put %d: %v", i, err)
				}
			})
		}
		all.Wait()
		g[0].awaitQueued(appendedTopic, len(want))
		g[0].wantBodies(appendedTopic, want...)
		if n := r.overGRPC.puts.Load(); r.inProcess != nil && n != 30/7 {
			t.Errorf("%d puts went over gRPC, and only the refused ones should", n)
		}
	})
}

func TestAnAppenderFollowsTheMaster(t *testing.T) {
	withBothAppenders(t, func(t *testing.T, start func(...*node) *appenderRig) {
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

// Over gRPC the roster refuses a node of another broker group, and copies of a message get the same id.
func TestAnAppenderLeavesTheRestToGRPC(t *testing.T) {
	withBothAppenders(t, func(t *testing.T, start func(...*node) *appenderRig) {
		r, withoutID := start(alone(t)), putOf("x")
		withoutID.Retries = groupnode.EvenIfUnknown
		r.mustAppend(withoutID)
		r.refusal = errors.New("it belongs to another broker group")
		r.mustAppend(putOf("y"))
		if n := r.overGRPC.puts.Load(); n != 2 {
			t.Errorf("%d of 2 puts went over gRPC", n)
		}
	})
}

func hangInTheLog(t *testing.T, disk *memfs.FS) *testkit.Hang {
	return testkit.HangOn(t, disk, func(op memfs.Op) bool {
		return op.Kind == memfs.KindWritev && strings.Contains(op.Name, "commitlog")
	})
}

func TestAnAppenderAnswersDespiteAHungDisk(t *testing.T) {
	withBothAppenders(t, func(t *testing.T, start func(...*node) *appenderRig) {
		n := alone(t, func(c *Config) { c.FlushDiskType = syncFlush }) // appends are writes then, not stores to a map
		disk := n.inMemory()
		r := start(n)
		r.mustAppend(putOf("before"))
		hang := hangInTheLog(t, disk)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() {
			p := putOf("hung")
			p.Retries, p.Messages[0].Properties = groupnode.EvenIfUnknown, []byte("UNIQ_KEY\x01id\x02")
			_, err := r.Append(ctx, p)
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
		r.wantNoCalls()
	})
}

// appenderBetween returns an appender that uses the first node in its process, and reaches the second over gRPC.
func appenderBetween(t *testing.T, own, other *node) *groupnode.InProcessAppender {
	t.Helper()
	c, err := client.Dial(t.Context(), client.Options{Addresses: []string{other.cfg.Listen}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	a := &groupnode.InProcessAppender{Else: groupnode.AppendOverGRPC(c), Refusal: func(string) error { return nil }}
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
		_, err := a.Append(t.Context(), putOf("hung"))
		first <- err
	}()
	hang.Await()
	hang.Meanwhile("the puts", func() error {
		var late sync.WaitGroup
		for range 4200 { // more than the queue holds
			late.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
				defer cancel()
				if _, err := a.Append(ctx, putOf("late")); errdefs.ClassOf(err) != errdefs.DeadlineExceeded ||
					errors.Is(err, client.ErrOutcomeUnknown) {
					t.Errorf("a put behind it ends with %v", err)
				}
			})
		}
		late.Wait()
		a.SetMaster(other.cfg.Listen)
		if err := <-first; !errors.Is(err, client.ErrOutcomeUnknown) || !errors.Is(err, groupnode.ErrReplaced) {
			t.Errorf("the hung put ends with %v", err)
		}
		_, err := a.Append(t.Context(), putOf("elsewhere"))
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

// A put that waits for a slave or a flush is sent again as soon as another master is found, and keeps its turn.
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
			var lines turn.Lines
			ended := make(chan error, 2)
			send := func(body string) {
				p := putOf(body)
				p.Turn, p.Retries, p.Messages[0].Properties = new(turn.Turn), groupnode.EvenIfUnknown, []byte("UNIQ_KEY\x01id\x02")
				lines.Take(turn.Queue{}, p.Turn)
				go func() {
					defer p.Turn.End()
					_, err := a.Append(t.Context(), p)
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
	withBothAppenders(t, func(t *testing.T, start func(...*node) *appenderRig) {
		g, other := group(t, syncMaster, 1), alone(t).start().awaitWritable()
		g[0].cfg.SlaveTimeout, g[1].cfg.FlushDiskType = time.Minute, syncFlush
		disk := g[1].inMemory()
		old, next := start(g...), appenderBetween(t, other, other).Else
		old.mustAppend(putOf("before"))
		hang := testkit.HangOn(t, disk, func(op memfs.Op) bool {
			return op.Kind == memfs.KindSync && strings.Contains(op.Name, "commitlog")
		})
		var lines turn.Lines
		puts := []groupnode.Put{putOf("first"), putOf("second"), putOf("third")}
		for i := range puts {
			puts[i].Turn = new(turn.Turn)
			lines.Take(turn.Queue{}, puts[i].Turn)
		}
		ended := make(chan error, 2)
		for _, p := range puts[:2] {
			go func() {
				defer p.Turn.End()
				_, err := old.Append(t.Context(), p)
				ended <- err
			}()
		}
		hang.Await()
		puts[2].Turn.To(g[0].cfg.Listen)
		g[0].await("the second put in the log, while the first waits for its slave", func(*client.NodeStatus) bool {
			return puts[2].Turn.IsNext()
		})

		soon, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if r, err := next.Append(soon, puts[2]); errdefs.ClassOf(err) != errdefs.DeadlineExceeded {
			t.Errorf("the third put has not waited: %v, %v", r, err)
		}
		hang.End()
		if err := errors.Join(<-ended, <-ended); err != nil {
			t.Fatal(err)
		}
		(&appenderRig{Appender: next, t: t}).mustAppend(puts[2])
		other.wantBodies(appendedTopic, "third")
	})
}

// A refusal has a header too. It must not let the next put go while this one may be tried again.
func TestARefusedPutDoesNotCountAsInTheLog(t *testing.T) {
	withBothAppenders(t, func(t *testing.T, start func(...*node) *appenderRig) {
		g := group(t, syncMaster, 1)
		g[0].cfg.HA.RefuseWithoutReplicas = true
		r := start(g...)
		r.mustAppend(putOf("before"))
		g[1].stop()
		g[0].awaitSlaves(0)
		var lines turn.Lines
		first, second := putOf("first"), new(turn.Turn)
		first.Turn = new(turn.Turn)
		lines.Take(turn.Queue{}, first.Turn)
		lines.Take(turn.Queue{}, second)
		second.To(g[0].cfg.Listen)
		results, err := r.Append(t.Context(), first)
		if err != nil || client.Stored(results[0].GetStatus()) || second.IsNext() {
			t.Errorf("%v, %v; the next put may follow: %v", results, err, second.IsNext())
		}
	})
}

// A node that takes no puts leaves them to gRPC at once, where the refusal is counted.
func TestASlaveOfTheProcessCountsNoRefusal(t *testing.T) {
	t.Parallel()
	g := group(t, syncMaster, 1)
	g[1].inBroker = true
	g[0].start()
	g[1].start()
	g[0].awaitWritable().awaitSlaves(1)
	(&appenderRig{Appender: appenderBetween(t, g[1], g[0]), t: t}).mustAppend(putOf("x"))
	if n, _ := g[1].metric("storage_puts_refused_total"); n != 0 {
		t.Errorf("%v refusals", n)
	}
}
