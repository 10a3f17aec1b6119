package buckettest

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// Op is a kind of request.
type Op string

// The kinds of requests.
const (
	Put    Op = "put"
	Get    Op = "get"
	List   Op = "list"
	Delete Op = "delete"
)

// Fault is what goes wrong with a request.
type Fault int

// The faults. A request that fails returns [bucket.ErrUnavailable], or what [Bucket.FailWith] has set.
const (
	None       Fault = iota
	Frozen           // It waits until the faults are changed, or its context ends.
	Failing          // It fails without an effect.
	Late             // It fails, and a put or a deletion takes effect with [Bucket.Deliver].
	LostAnswer       // It takes effect, and fails.
	FlippedBit       // A put stores, and a get returns, one wrong bit.
)

// Bucket is a [bucket.Bucket] in memory.
type Bucket struct {
	mu       sync.Mutex
	objects  map[string][]byte
	requests map[Op]int
	fetched  int64
	fault    func(Op, string) Fault
	failure  error
	changed  syncx.Broadcast
	late     []func()
}

// New returns an empty bucket without faults.
func New() *Bucket {
	return &Bucket{
		objects: map[string][]byte{}, requests: map[Op]int{}, failure: bucket.ErrUnavailable,
		fault: func(Op, string) Fault { return None },
	}
}

// Set gives all requests a fault.
func (b *Bucket) Set(f Fault) { b.SetFunc(func(Op, string) Fault { return f }) }

// SetFunc has a function choose the fault of each request, by its key or prefix. It must not call the bucket.
func (b *Bucket) SetFunc(f func(op Op, key string) Fault) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fault = f
	b.changed.Fire()
}

// FailWith sets the error of the requests that fail.
func (b *Bucket) FailWith(err *errdefs.Error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failure = err
}

// Refuse lets only the requests of one kind for these keys fail, as those for cold or locked objects do.
func (b *Bucket) Refuse(refused Op, err *errdefs.Error, keys ...string) {
	b.FailWith(err)
	b.SetFunc(func(op Op, key string) Fault {
		if op == refused && slices.Contains(keys, key) {
			return Failing
		}
		return None
	})
}

// Deliver makes the late requests take effect.
func (b *Bucket) Deliver() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, effect := range b.late {
		effect()
	}
	b.late = nil
}

// Requests returns the number of requests of these kinds, or of all. A listing counts once for each 1,000 keys.
func (b *Bucket) Requests(of ...Op) (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for op, count := range b.requests {
		if len(of) == 0 || slices.Contains(of, op) {
			n += count
		}
	}
	return n
}

// Fetched returns the bytes that gets have read.
func (b *Bucket) Fetched() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.fetched
}

// Objects returns the objects by their keys, without a request. Their bytes must not be changed.
func (b *Bucket) Objects() map[string][]byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.objects)
}

// request runs effect under the lock, unless a fault prevents that.
func (b *Bucket) request(ctx context.Context, op Op, key string, effect func(Fault)) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests[op]++
	for ctx.Err() == nil {
		switch f := b.fault(op, key); f {
		case Frozen:
			changed := b.changed.Next()
			b.mu.Unlock()
			select {
			case <-changed:
			case <-ctx.Done():
			}
			b.mu.Lock()
			continue
		case Late:
			if op == Put || op == Delete {
				b.late = append(b.late, func() { effect(f) })
			}
		case LostAnswer:
			effect(f)
		case None, FlippedBit:
			effect(f)
			return nil
		case Failing:
		}
		return b.failure
	}
	return ctx.Err()
}

func copyOf(data []byte, f Fault) []byte {
	data = slices.Clone(data)
	if f == FlippedBit && len(data) > 0 {
		data[len(data)/2] ^= 1
	}
	return data
}

// Put implements [bucket.Bucket].
func (b *Bucket) Put(ctx context.Context, key string, data []byte) error {
	return b.request(ctx, Put, key, func(f Fault) { b.objects[key] = copyOf(data, f) })
}

// Delete implements [bucket.Bucket].
func (b *Bucket) Delete(ctx context.Context, key string) error {
	return b.request(ctx, Delete, key, func(Fault) { delete(b.objects, key) })
}

// Get implements [bucket.Bucket].
func (b *Bucket) Get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	var data []byte
	var found bool
	err := b.request(ctx, Get, key, func(f Fault) {
		data, found = b.objects[key]
		if data = data[min(offset, int64(len(data))):]; length != bucket.All {
			data = data[:min(length, int64(len(data)))]
		}
		data = copyOf(data, f)
		b.fetched += int64(len(data))
	})
	if err != nil {
		return nil, err
	} else if !found {
		return nil, bucket.ErrNoObject.With("key", key)
	}
	return data, nil
}

// List implements [bucket.Bucket].
func (b *Bucket) List(ctx context.Context, prefix, after string, each func(string, int64) bool) error {
	sizes := map[string]int64{}
	err := b.request(ctx, List, prefix, func(Fault) {
		for key, data := range b.objects {
			if strings.HasPrefix(key, prefix) && key > after {
				sizes[key] = int64(len(data))
			}
		}
	})
	if err != nil {
		return err
	}
	for i, key := range slices.Sorted(maps.Keys(sizes)) {
		if i > 0 && i%1000 == 0 {
			if err := b.request(ctx, List, prefix, func(Fault) {}); err != nil {
				return err
			}
		}
		if !each(key, sizes[key]) {
			break
		}
	}
	return nil
}

// Folders implements [bucket.Bucket].
func (b *Bucket) Folders(ctx context.Context, parent string) ([]string, error) {
	names := map[string]bool{}
	err := b.request(ctx, List, parent, func(Fault) {
		for key := range b.objects {
			rest, below := strings.CutPrefix(key, parent)
			if name, _, isFolder := strings.Cut(rest, "/"); below && isFolder {
				names[name] = true
			}
		}
	})
	return slices.Sorted(maps.Keys(names)), err
}

// Close implements [bucket.Bucket].
func (b *Bucket) Close() {}
