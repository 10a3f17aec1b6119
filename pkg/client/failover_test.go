package client_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
)

// electing starts a node with ha.failover that has been without a master for so long.
func electing(t *testing.T, o clienttest.Options, silence time.Duration) *clienttest.Storage {
	t.Helper()
	n := clienttest.Start(t, o)
	n.OnStatus(func(st *storagev1.StatusResponse) {
		st.Failover = &storagev1.FailoverStatus{Silence: durationpb.New(silence), Timeout: durationpb.New(3 * time.Second)}
	})
	return n
}

// hangAtPut makes a node with ha.failover fall silent with the first put, its connections open.
func hangAtPut(t *testing.T, n *clienttest.Storage) {
	t.Helper()
	hangAtPutWith(t, n, &storagev1.FailoverStatus{})
}

// hangAtPutWith is hangAtPut for a node that reports this failover status. Its result says whether the node hangs yet.
func hangAtPutWith(t *testing.T, n *clienttest.Storage, failover *storagev1.FailoverStatus) *atomic.Bool {
	t.Helper()
	var hangs atomic.Bool
	n.OnStatus(func(st *storagev1.StatusResponse) {
		st.Failover = failover
		if hangs.Load() {
			<-t.Context().Done()
		}
	})
	n.OnPut(func(*client.Message) (client.Status, error) {
		hangs.Store(true)
		<-t.Context().Done()
		return 0, t.Context().Err()
	})
	return &hangs
}

func TestPutsLeaveAMasterThatHangs(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"alone", "shared", "sender"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			old, next := clienttest.Start(t, clienttest.Options{}), electing(t, clienttest.Options{Epoch: 2}, 0)
			hangAtPut(t, old)
			c, ctx := dial(t, client.Options{Timeout: time.Minute}, old, next), within(t, 20*time.Second)
			if way == "shared" {
				client.Accompany(t, c, old.Addr())
			}
			p := c.Producer(client.ProducerOptions{})
			put := func(i int) (outcome error) {
				if way != "sender" {
					_, err := p.Put(ctx, message(i))
					return err
				}
				err := p.Stream(ctx, func(s *client.Sender) error {
					_, err := s.Send(ctx, message(i), func(o client.Outcome) { outcome = o.Err })
					return err
				})
				return errors.Join(outcome, err)
			}
			if err := put(1); !errors.Is(err, client.ErrOutcomeUnknown) {
				t.Fatalf("the put that was waiting: %v", err)
			}
			if err := put(2); err != nil || len(bodies(next)) != 1 {
				t.Fatalf("the next put: %v; the new master has %v", err, bodies(next))
			}
		})
	}
}

func TestPutsLeaveASilentSiteForItsPromotedStandby(t *testing.T) {
	t.Parallel()
	old, standby := clienttest.Start(t, clienttest.Options{}), clienttest.Start(t, clienttest.Options{Epoch: 2})
	hangAtPut(t, old)
	standby.OnStatus(func(st *storagev1.StatusResponse) { st.Site = &storagev1.SiteStatus{Standby: true} })
	p := dial(t, client.Options{Timeout: time.Minute}, old, standby).Producer(client.ProducerOptions{})
	ctx := within(t, 20*time.Second)
	if _, err := p.Put(ctx, message(1)); !errors.Is(err, client.ErrOutcomeUnknown) {
		t.Fatalf("the put that was waiting: %v", err)
	}
	if _, err := p.Put(ctx, message(2)); err != nil || len(bodies(standby)) != 1 {
		t.Fatalf("the next put: %v; the standby has %v", err, bodies(standby))
	}
}

func TestPutsLeaveASilentMasterForASlaveThatWasPromotedByHand(t *testing.T) {
	t.Parallel()
	old, promoted := clienttest.Start(t, clienttest.Options{}), clienttest.Start(t, clienttest.Options{Epoch: 2})
	hangAtPutWith(t, old, nil)
	p := dial(t, client.Options{Timeout: time.Minute}, old, promoted).Producer(client.ProducerOptions{})
	ctx := within(t, 20*time.Second)
	if _, err := p.Put(ctx, message(1)); !errors.Is(err, client.ErrOutcomeUnknown) {
		t.Fatalf("the put that was waiting: %v", err)
	}
	if _, err := p.Put(ctx, message(2)); err != nil || len(bodies(promoted)) != 1 {
		t.Fatalf("the next put: %v; the new master has %v", err, bodies(promoted))
	}
}

func TestPutsDoNotLeaveASilentMasterForAnOlderOne(t *testing.T) {
	t.Parallel()
	putsStayInEpoch2(t, 1, nil)
}

func TestPutsDoNotLeaveASilentMasterForADrill(t *testing.T) {
	t.Parallel()
	putsStayInEpoch2(t, 3, &storagev1.SiteStatus{Standby: true, Drill: true})
}

// putsStayInEpoch2 checks that a put waits for its silent master, although another listed node is writable.
func putsStayInEpoch2(t *testing.T, otherEpoch int64, otherSite *storagev1.SiteStatus) {
	t.Helper()
	master := clienttest.Start(t, clienttest.Options{Epoch: 2})
	other := clienttest.Start(t, clienttest.Options{Epoch: otherEpoch})
	hangs := hangAtPutWith(t, master, nil)
	ctx, cancel := context.WithCancel(within(t, time.Minute))
	defer cancel()
	var questions atomic.Int32
	other.OnStatus(func(st *storagev1.StatusResponse) {
		st.Site = otherSite
		if hangs.Load() && questions.Add(1) == 3 { // A whole search is over, even if the first survey came late.
			cancel()
		}
	})
	p := dial(t, client.Options{Timeout: time.Minute}, master, other).Producer(client.ProducerOptions{})
	if _, err := p.Put(ctx, message(1)); !errors.Is(err, context.Canceled) {
		t.Fatalf("the put has not waited for its master: %v", err)
	}
}

func TestASlowMasterKeepsItsPuts(t *testing.T) {
	t.Parallel()
	master := clienttest.Start(t, clienttest.Options{})
	asked, checked := 0, make(chan struct{})
	master.OnStatus(func(st *storagev1.StatusResponse) {
		st.Failover = &storagev1.FailoverStatus{}
		switch asked++; asked {
		case 1:
			time.Sleep(1200 * time.Millisecond) //nolint:forbidigo // too slow for the check, so a search follows
		case 3:
			close(checked)
		}
	})
	master.OnPut(func(*client.Message) (client.Status, error) {
		select {
		case <-checked:
		case <-t.Context().Done():
		}
		return client.StatusOK, nil
	})
	c := dial(t, client.Options{}, master, electing(t, clienttest.Options{Slave: true}, 0))
	if _, err := c.Producer(client.ProducerOptions{}).Put(within(t, 20*time.Second), message(1)); err != nil {
		t.Fatal(err)
	}
}

func TestReadersLeaveANodeThatIsCutOff(t *testing.T) {
	t.Parallel()
	readersLeave(t, electing(t, clienttest.Options{Slave: true}, time.Minute), electing(t, clienttest.Options{}, 0))
}

func TestReadersLeaveASlaveWithoutALink(t *testing.T) {
	t.Parallel()
	slave := clienttest.Start(t, clienttest.Options{Slave: true})
	slave.OnStatus(func(st *storagev1.StatusResponse) { st.Upstream.Reason = "NO_OPEN_MASTER" })
	readersLeave(t, slave, clienttest.Start(t, clienttest.Options{}))
}

func readersLeave(t *testing.T, cut, master *clienttest.Storage) {
	t.Helper()
	ctx := within(t, 20*time.Second)
	if _, err := dial(t, client.Options{}, master).Producer(client.ProducerOptions{}).Put(ctx, message(1)); err != nil {
		t.Fatal(err)
	}
	came := errors.New("the message came")
	c := dial(t, client.Options{}, cut, master)
	var polling sync.WaitGroup
	defer polling.Wait()
	polling.Go(func() {
		for r := c.Reader(); backoff.Sleep(ctx, 20*time.Millisecond); {
			if resp, _ := r.Get(ctx, &client.GetRequest{Topic: "t"}); len(resp.GetMessages()) > 0 {
				return
			}
		}
		t.Error("Get stays with the node that is cut off")
	})
	err := c.Reader().Tail(ctx, client.TailOptions{Topic: "t"}, func(*client.StoredMessage) error { return came })
	if !errors.Is(err, came) {
		t.Fatal(err)
	}
}

func TestASearchSeesAnElectionWhileANodeIsSilent(t *testing.T) {
	t.Parallel()
	old, next := clienttest.Start(t, clienttest.Options{}), clienttest.Start(t, clienttest.Options{Epoch: 2})
	old.OnStatus(func(*storagev1.StatusResponse) { <-t.Context().Done() })
	var asked atomic.Int32
	next.OnStatus(func(st *storagev1.StatusResponse) {
		st.Failover, st.Open = &storagev1.FailoverStatus{}, asked.Add(1) > 2
	})
	ctx := within(t, 2900*time.Millisecond) // less than a survey waits
	if addr, err := dial(t, client.Options{}, next, old).FindMaster(ctx); addr != next.Addr() || ctx.Err() != nil {
		t.Fatalf("found %q, %v, %v", addr, err, ctx.Err())
	}
}

func TestASearchFollowsASwitchOfTheSiteWhileANodeIsSilent(t *testing.T) {
	t.Parallel()
	silent, old := clienttest.Start(t, clienttest.Options{}), clienttest.Start(t, clienttest.Options{})
	standby := clienttest.Start(t, clienttest.Options{Epoch: 2})
	silent.OnStatus(func(*storagev1.StatusResponse) { <-t.Context().Done() })
	standby.OnStatus(func(st *storagev1.StatusResponse) { st.Site = &storagev1.SiteStatus{Switched: true} })
	var asked atomic.Int32
	old.OnStatus(func(st *storagev1.StatusResponse) {
		if st.Site, st.Open = new(storagev1.SiteStatus), false; asked.Add(1) > 1 {
			st.Upstream = &storagev1.UpstreamStatus{Address: standby.Addr()}
		}
	})
	ctx := within(t, 2900*time.Millisecond) // less than a survey waits
	if addr, err := dial(t, client.Options{}, old, silent).FindMaster(ctx); addr != standby.Addr() || ctx.Err() != nil {
		t.Fatalf("found %q, %v, %v", addr, err, ctx.Err())
	}
}
