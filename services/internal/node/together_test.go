package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
)

// woken has a read that is open, as its first pull has not run yet.
type woken struct {
	jointReads
	key   readKey
	first *jointRead
	pulls sync.WaitGroup

	lock sync.Mutex
	got  map[string]Records // by group
}

func newWoken() *woken {
	w := &woken{key: readKey{topic: "T", offset: 5, count: 32, bytes: 256 << 10}, got: map[string]Records{}}
	w.first, _ = w.join(w.key, "first")
	return w
}

var ownAnswer = &storagev1.GetResponse{}

// pull starts a pull, and returns when it has its records or waits for them.
func (w *woken) pull(ctx context.Context, by *coordinator.Serving, group string, req *storagev1.GetRequest) {
	req.Group = group
	w.pulls.Go(func() {
		got, _ := w.read(ctx, by, req, func(*storagev1.GetRequest) (Records, error) {
			return Records{ownAnswer, new([]byte)}, nil
		})
		w.lock.Lock()
		defer w.lock.Unlock()
		w.got[group] = got
	})
	synctest.Wait()
}

// lead lets the first pull read, and returns when all pulls have ended.
func (w *woken) lead(failure error) (_ Records, counted []string) {
	w.gather(w.key, w.first)
	got, _ := w.first.lead(pullAt(5), func(req *storagev1.GetRequest) (Records, error) {
		counted = req.GetFurtherGroups()
		return Records{&storagev1.GetResponse{}, new([]byte)}, failure
	})
	w.pulls.Wait()
	return got, counted
}

func TestEqualPullsShareOneReadUpToABound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWoken()
		var groups []string
		for i := range maxTogether {
			groups = append(groups, fmt.Sprint("g", i))
			w.pull(t.Context(), &coordinator.Serving{}, groups[i], pullAt(5))
		}
		joined, last := groups[:maxTogether-1], groups[maxTogether-1]
		first, counted := w.lead(nil)
		if first.Buffer != nil || !slices.Equal(counted, joined) {
			t.Errorf("the first pull owns the buffer %p, and the read counts for %v", first.Buffer, counted)
		}
		for _, group := range joined {
			if w.got[group] != first {
				t.Errorf("%s has not got the records of the first pull", group)
			}
		}
		if got := w.got[last]; got.GetResponse != ownAnswer || got.Buffer == nil || len(w.open) != 0 {
			t.Errorf("the pull beyond the bound has got %v, and %d reads are open", got, len(w.open))
		}
	})
}

func TestPullsThatMayGetOtherRecordsReadAlone(t *testing.T) {
	for name, change := range map[string]func(*coordinator.Serving, *storagev1.GetRequest){
		"epoch":    func(by *coordinator.Serving, _ *storagev1.GetRequest) { by.Epoch++ },
		"epoch id": func(by *coordinator.Serving, _ *storagev1.GetRequest) { by.EpochId++ },
		"stand-in": func(by *coordinator.Serving, _ *storagev1.GetRequest) { by.StandIn = new(int64) },
		"topic":    func(_ *coordinator.Serving, req *storagev1.GetRequest) { req.Topic = "U" },
		"queue":    func(_ *coordinator.Serving, req *storagev1.GetRequest) { req.QueueId++ },
		"offset":   func(_ *coordinator.Serving, req *storagev1.GetRequest) { req.QueueOffset++ },
		"tags":     func(_ *coordinator.Serving, req *storagev1.GetRequest) { req.TagFilter = "a" },
		"count":    func(_ *coordinator.Serving, req *storagev1.GetRequest) { req.MaxMessages-- },
		"bytes":    func(_ *coordinator.Serving, req *storagev1.GetRequest) { req.MaxBytes-- },
	} {
		synctest.Test(t, func(t *testing.T) {
			w, by, req := newWoken(), &coordinator.Serving{}, pullAt(5)
			change(by, req)
			w.pull(t.Context(), by, "g", req)
			if first, counted := w.lead(nil); w.got["g"].GetResponse != ownAnswer || first.Buffer == nil || counted != nil {
				t.Errorf("a pull with another %s has joined the read", name)
			}
		})
	}
}

func TestPullsReadAloneAfterTheirJointReadHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWoken()
		w.pull(t.Context(), &coordinator.Serving{}, "g", pullAt(5))
		if w.lead(errDamaged); w.got["g"].GetResponse != ownAnswer {
			t.Errorf("the pull has got %v", w.got["g"])
		}
	})
}
