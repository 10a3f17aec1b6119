package rpc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
	"github.com/tandemlog/tandem/services/ledger/internal/idempotency"
	"github.com/tandemlog/tandem/services/ledger/internal/node"
)

const (
	defaultEntries = 1024
	maxEntries     = 16 << 10
	defaultBytes   = 1 << 20
	// entryRoom is what an entry takes in a reply besides its body, bytes; replyRoom what the reply takes besides its entries.
	entryRoom = 64
	replyRoom = 4 << 10
	// mostOmittedChannels bounds a request's list, and mostOmittedBytes what one answer reads of the log for nothing.
	mostOmittedChannels = 16
	mostOmittedBytes    = 32 << 20
)

// Errors of reads.
var (
	errNotCommitted = errdefs.New(errdefs.OutOfRange, "INDEX_NOT_COMMITTED", "no entry of this index is committed")
	errPurged       = errdefs.New(errdefs.OutOfRange, "INDEX_OUT_OF_RANGE", "the log does not reach back to this index")
	errRemoved      = errdefs.New(errdefs.Unavailable, "MEMBER_REMOVED", "this node was removed from its group").
			WithRemedy("ask a member of the group")
)

// Get implements LedgerService.
func (s *Ledger) Get(ctx context.Context, req *ledgerv1.GetRequest) (*ledgerv1.GetResponse, error) {
	if req.GetIndex() < 0 {
		return nil, s.fail(errdefs.Invalid("index", "%d is negative", req.GetIndex()))
	}
	committed, err := s.readable(ctx, req.GetConsistency())
	if err == nil && raft.Index(req.GetIndex()) > committed {
		err = errNotCommitted.WithField("index").With("index", req.GetIndex()).With("committed", committed)
	}
	if err != nil {
		return nil, s.fail(err)
	}
	r := reading{next: raft.Index(req.GetIndex()), to: committed, entries: 1, bytes: math.MaxInt32}
	if err := s.readWithin(ctx, &r, authz.Patience(ctx)); err != nil {
		return nil, s.fail(err)
	}
	return &ledgerv1.GetResponse{
		Entry: r.out[0], CommittedIndex: int64(committed), Generation: s.generation(), MembersIndex: s.membersIndex(),
		GroupId: s.groupID(),
	}, nil
}

// GetRange implements LedgerService.
func (s *Ledger) GetRange(ctx context.Context, req *ledgerv1.GetRangeRequest) (*ledgerv1.GetRangeResponse, error) {
	r, err := s.reading(req, 0)
	if err != nil {
		return nil, s.fail(err)
	}
	if r.to, err = s.readable(ctx, req.GetConsistency()); err == nil {
		err = s.readWithin(ctx, &r, authz.Patience(ctx))
	}
	if err != nil {
		return nil, s.fail(err)
	}
	return &ledgerv1.GetRangeResponse{
		Entries: r.out, NextIndex: int64(r.next), FirstIndex: int64(s.log.First()), CommittedIndex: int64(r.to),
		Generation: s.generation(), MembersIndex: s.membersIndex(), GroupId: s.groupID(),
	}, nil
}

// Tail implements LedgerService.
func (s *Ledger) Tail(req *ledgerv1.TailRequest, stream grpc.ServerStreamingServer[ledgerv1.TailResponse]) error {
	ctx := stream.Context()
	r, err := s.reading(req, int64(raft.NoIndex))
	if err != nil {
		return s.fail(err)
	}
	began := time.Now()
	if r.to, err = s.tailable(ctx, req.GetConsistency()); err != nil {
		return s.fail(err)
	}
	if r.next == raft.NoIndex {
		r.next = r.to + 1
	}
	for {
		for r.next <= r.to {
			if err := s.readWithin(ctx, &r, time.Minute); err != nil {
				return s.fail(err)
			}
			if err := stream.Send(&ledgerv1.TailResponse{
				Entries: r.out, NextIndex: int64(r.next), CommittedIndex: int64(r.to),
				Generation: s.generation(), MembersIndex: s.membersIndex(), GroupId: s.groupID(),
			}); err != nil {
				return err
			}
			r.out = nil
		}
		if err := s.await(ctx, r.next, began); err != nil {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return s.fail(err)
		}
		r.to = raft.Index(s.committed())
	}
}

// tailable is readable for a tail, which waits no longer for a node that is behind at its beginning than later.
func (s *Ledger) tailable(ctx context.Context, c ledgerv1.Consistency) (raft.Index, error) {
	patient, cancel := context.WithTimeout(ctx, s.patience())
	defer cancel()
	index, err := s.readable(patient, c)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = node.ErrReadLost
	}
	return index, err
}

// await waits until an entry is committed, for a tail that has begun at the given time. It gives up on a node that was
// removed, is behind, or has known no leader for longer than an election takes: the group may go on without it, and
// the reader should ask another member.
func (s *Ledger) await(ctx context.Context, index raft.Index, began time.Time) error {
	mark := s.reads.Committed()
	look := min(s.limits.Leaderless/4, probeEvery/2)
	for leaderless := time.Duration(0); leaderless < s.limits.Leaderless; {
		now := time.Now()
		if s.behind(now) && now.Sub(began) >= leastStay {
			if s.reads.Soft().Leader == "" {
				break
			}
			return errBehind
		}
		err := mark.WaitUntil(ctx, int64(index), now.Add(look))
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
		switch soft := s.reads.Soft(); {
		case soft.Removed:
			return errRemoved
		case soft.Leader == "":
			leaderless += look
		default:
			leaderless = 0
		}
	}
	return node.ErrNoLeader
}

// reading is a read under way.
type reading struct {
	next, to raft.Index
	entries  int     // at most, of one answer
	bytes    int64   // at most, of one answer, but for its first entry
	omitted  []int32 // channels whose bodies are left out
	out      []*ledgerv1.LedgerEntry
}

// readRequest is what the requests of GetRange and Tail have in common.
type readRequest interface {
	GetIndex() int64
	GetMaxEntries() int32
	GetMaxBytes() int64
	GetOmittedChannels() []int32
}

// reading checks the request of a read; least is the smallest index.
func (s *Ledger) reading(req readRequest, least int64) (reading, error) {
	index, entries, bytes := req.GetIndex(), req.GetMaxEntries(), req.GetMaxBytes()
	r := reading{next: raft.Index(index), entries: int(entries), bytes: bytes, omitted: req.GetOmittedChannels()}
	switch {
	case index < least:
		return r, errdefs.Invalid("index", "%d is below %d", index, least)
	case entries < 0:
		return r, errdefs.Invalid("max_entries", "%d is negative", entries)
	case bytes < 0:
		return r, errdefs.Invalid("max_bytes", "%d is negative", bytes)
	case len(r.omitted) > mostOmittedChannels:
		return r, errdefs.Invalid("omitted_channels", "has %d channels, and at most %d are allowed",
			len(r.omitted), mostOmittedChannels)
	}
	r.entries = cmp.Or(r.entries, defaultEntries)
	r.bytes = cmp.Or(r.bytes, defaultBytes)
	r.entries = min(r.entries, maxEntries)
	r.bytes = min(r.bytes, int64(s.limits.MaxReply)-replyRoom-int64(r.entries)*entryRoom)
	return r, nil
}

// read takes entries out of the log until an answer is full or there are no more.
func (s *Ledger) read(r *reading) error {
	room, omitted := r.bytes, int64(0)
	for r.next <= r.to && len(r.out) < r.entries && (room > 0 || len(r.out) == 0) && omitted < mostOmittedBytes {
		if first := s.log.First(); r.next < first {
			return errPurged.WithField("index").With("index", r.next).With("first", first)
		}
		b, _, release, err := s.log.View(r.next, min(r.entries-len(r.out), int(r.to-r.next)+1), max(room, 1))
		if err != nil {
			return err
		}
		before := len(r.out)
		size, err := r.add(b)
		omitted += int64(len(b)) - size
		release()
		if err != nil {
			return err
		}
		if before > 0 && size > room { // a first entry of another file that does not fit any more
			r.out = r.out[:before]
			return nil
		}
		room -= size
		r.next += raft.Index(len(r.out) - before)
	}
	return nil
}

// add copies the entries that lie side by side in b. It returns the size of those that are not omitted.
func (r *reading) add(b []byte) (size int64, _ error) {
	for len(b) > 0 {
		h, err := entry.ReadHeader(b) // the log has checked the rest
		if err != nil {
			return size, err
		}
		e, whole := r.entryOf(&h, b)
		if whole {
			size += int64(h.Size)
		}
		r.out, b = append(r.out, e), b[h.Size:]
	}
	return size, nil
}

func (r *reading) entryOf(h *entry.Header, b []byte) (_ *ledgerv1.LedgerEntry, whole bool) {
	e := &ledgerv1.LedgerEntry{Index: int64(h.Index), Term: int64(h.Term)}
	if h.Kind() != raft.Normal {
		e.NoOp = true
		return e, true
	}
	c := idempotency.Read(h, b)
	if e.Channel = c.Channel; slices.Contains(r.omitted, c.Channel) {
		return e, false
	}
	e.Body = bytes.Clone(c.Body)
	if c.Keyed {
		e.ClientId, e.Sequence = c.Key.Client[:], c.Key.Sequence
	}
	return e, true
}
