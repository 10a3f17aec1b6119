package remote

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Log names the log of a broker group.
type Log struct {
	Cluster, Broker string
	ID              uint64
}

func (l Log) prefix() string { return archive.Prefix(l.Cluster, l.Broker, l.ID) }

// String returns the cluster, the broker group and the id, with slashes between them.
func (l Log) String() string { return fmt.Sprintf("%s/%s/%016x", l.Cluster, l.Broker, l.ID) }

// Archive is the archive of one log. All methods may be called concurrently.
type Archive struct {
	bucket bucket.Bucket
	prefix string
	// known has the packs of the indexes in the last listing for a node, so that the next one need not read them.
	known atomic.Pointer[map[archive.Name][]archive.Pack]
	// unfinished is the index of the last segment that was begun, unless it was written.
	unfinished atomic.Pointer[archive.Name]
}

// New returns the archive of a log. It makes no request.
func New(b bucket.Bucket, l Log) *Archive { return &Archive{bucket: b, prefix: l.prefix()} }

// Key returns the key of an object in the bucket.
func (a *Archive) Key(n archive.Name) string { return a.prefix + n.String() }

// Write stores an object with a body from package object, and returns its name with the sum, and its size.
func (a *Archive) Write(ctx context.Context, n archive.Name, body []byte) (archive.Name, int64, error) {
	return a.WriteWith(ctx, n, body, new(object.Buffers))
}

// WriteWith is like [Archive.Write], and makes the object in the caller's memory.
func (a *Archive) WriteWith(
	ctx context.Context, n archive.Name, body []byte, buffers *object.Buffers,
) (archive.Name, int64, error) {
	o := buffers.Seal(n, body)
	return o.Name, int64(len(o.Data)), a.put(ctx, o, buffers)
}

func (a *Archive) put(ctx context.Context, o object.Object, buffers *object.Buffers) error {
	err := a.bucket.Put(ctx, a.Key(o.Name), o.Data)
	if err != nil {
		buffers.Abandon() // The put may still take effect.
	}
	return err
}

// Segment is a segment that was written.
type Segment struct {
	// Index is the name of its index, with the sum.
	Index archive.Name
	Packs []archive.Pack
	// Size is the bytes of all its objects.
	Size int64
}

// WriteSegment packs the range of an index, which log reads from its first offset on. It stores the packs, and then the
// index. A repeat with the same name, bytes and retentions makes the same objects, and leaves out the packs that the
// bucket has. Package object states the memory.
func (a *Archive) WriteSegment(
	ctx context.Context, index archive.Name, log io.Reader, retention func(topic string) int64, buffers *object.Buffers,
) (Segment, error) {
	stored, err := a.storedPacks(ctx, index)
	if err != nil {
		return Segment{}, err
	}
	var packs int64
	x, err := object.Packer{Retention: retention, Buffers: buffers, Emit: func(o object.Object) error {
		packs += int64(len(o.Data))
		if stored[o.Name] == int64(len(o.Data)) {
			return nil
		}
		return a.put(ctx, o, buffers)
	}}.Pack(index, log)
	if err != nil {
		return Segment{}, err
	}
	index, size, err := a.Write(ctx, index, x.Encode())
	if err == nil {
		a.unfinished.Store(nil)
	}
	return Segment{index, x.Packs(), packs + size}, err
}

// storedPacks notes that a segment is begun. If an earlier try has failed, it returns the sizes of that try's packs.
func (a *Archive) storedPacks(ctx context.Context, index archive.Name) (map[archive.Name]int64, error) {
	sizes := map[archive.Name]int64{}
	if last := a.unfinished.Swap(&index); last == nil || *last != index {
		return sizes, nil
	}
	return sizes, a.List(ctx, archive.KindPack, index.To-1, func(n archive.Name, size int64) bool {
		sizes[n] = size
		return n.To == index.To
	})
}

// Delete removes an object, which need not exist.
func (a *Archive) Delete(ctx context.Context, n archive.Name) error {
	return a.bucket.Delete(ctx, a.Key(n))
}

// Read returns the body of an object. If the bucket works, an error is one that [Unreadable] accepts.
func (a *Archive) Read(ctx context.Context, n archive.Name) ([]byte, error) {
	data, err := a.bucket.Get(ctx, a.Key(n), 0, bucket.All)
	if err != nil {
		return nil, err
	}
	return object.Object{Name: n, Data: data}.Body()
}

func read[T any](ctx context.Context, a *Archive, n archive.Name, parse func([]byte) (T, error)) (T, error) {
	var none T
	body, err := a.Read(ctx, n)
	if err != nil {
		return none, err
	}
	v, err := parse(body)
	if err != nil {
		return none, errdefs.As(err).With("object", n)
	}
	return v, nil
}

// ReadPoint reads a point.
func (a *Archive) ReadPoint(ctx context.Context, n archive.Name) (object.Point, error) {
	return read(ctx, a, n, object.ParsePoint)
}

// ReadHistory reads an epoch object.
func (a *Archive) ReadHistory(ctx context.Context, n archive.Name) (epochs.History, error) {
	return read(ctx, a, n, object.ParseHistory)
}

// ReadIndex reads an index.
func (a *Archive) ReadIndex(ctx context.Context, n archive.Name) (object.Index, error) {
	return read(ctx, a, n, func(body []byte) (object.Index, error) { return object.ParseIndex(n, body) })
}

// ReadPart returns the log's bytes of a part of an index.
func (a *Archive) ReadPart(ctx context.Context, p object.Part) ([]byte, error) {
	return p.Unpack(func(n archive.Name) ([]byte, error) { return a.bucket.Get(ctx, a.Key(n), 0, bucket.All) })
}

// DamagedBlocks fetches a pack, checks the given blocks in it, and returns the damaged blocks.
func (a *Archive) DamagedBlocks(
	ctx context.Context, pack archive.Name, blocks []object.Block,
) (damaged []object.Block, _ error) {
	data, err := a.bucket.Get(ctx, a.Key(pack), 0, bucket.All)
	if err != nil {
		return nil, err
	}
	for _, b := range blocks {
		if end := b.At + b.Size; end > int64(len(data)) || b.Check(data[b.At:end]) != nil {
			damaged = append(damaged, b)
		}
	}
	return damaged, nil
}

// ReadPlace returns a block or the map of a pack, and fails as [Archive.Read] does.
func (a *Archive) ReadPlace(ctx context.Context, pack archive.Name, p object.Place) ([]byte, error) {
	if p.Size == 0 {
		return nil, nil
	}
	data, err := a.bucket.Get(ctx, a.Key(pack), p.At, p.Size)
	if err == nil && p.Check(data) != nil {
		return nil, object.ErrDamaged.With("object", pack).With("at", p.At)
	}
	return data, err
}

// List calls each for the objects of a kind that end beyond an offset, in the order of their keys, until it returns
// false. The offset is [Everything] for points, and for the kinds whose range may be empty.
func (a *Archive) List(
	ctx context.Context, kind archive.Kind, offset int64, each func(n archive.Name, size int64) bool,
) error {
	var after string
	if offset != Everything {
		after = a.prefix + archive.After(kind, offset)
	}
	return a.bucket.List(ctx, a.prefix+string(kind)+"/", after, func(key string, size int64) bool {
		n, err := archive.Parse(strings.TrimPrefix(key, a.prefix))
		return err != nil || each(n, size)
	})
}

// Everything is the offset with which [Archive.List] leaves out no object.
const Everything = -1

// Size returns the bytes of all objects. It lists them all, so it takes a request for each 1,000 of them.
func (a *Archive) Size(ctx context.Context) (total int64, err error) {
	err = a.Walk(ctx, "", func(_ string, size int64) bool {
		total += size
		return true
	})
	return total, err
}
