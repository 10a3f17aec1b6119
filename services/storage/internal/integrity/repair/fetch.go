package repair

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

const (
	compareMargin = 1 << 20   // bytes on each side of a damage that must be equal
	fetchSize     = 8 << 20   // bytes fetched at a time, unless a record is longer
	maxRecordSize = 128 << 20 // bytes
	// callTimeout bounds each call of the source.
	callTimeout = time.Minute
	// minChecksumRange is the fewest bytes per checksum that a storage accepts.
	minChecksumRange = 4 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// repairRange replaces one range by the source's bytes.
func (j *job) repairRange(ctx context.Context, s logRange) RangeResult {
	r := RangeResult{From: s.from, To: s.to}
	if r.Err = j.checkSameHistory(ctx, s); r.Err != nil {
		return r
	}
	for at := s.from; at < s.to; {
		data, err := j.fetchRecords(ctx, at, s.to)
		if err == nil {
			err = j.overwriteLocal(at, data, &r)
		}
		if err != nil {
			r.Err = err
			break
		}
		at += int64(len(data))
	}
	return r
}

// checkSameHistory fails unless the source's bytes in a range are those that this node had.
func (j *job) checkSameHistory(ctx context.Context, s logRange) error {
	if s.from < j.sourceState.First || s.to > j.sourceState.End {
		return ErrSourceLacks.With("from", s.from).With("to", s.to).With("source_first", j.sourceState.First).
			With("source_end", j.sourceState.End)
	}
	if s.to > j.divergesAt {
		return ErrHistoryDiffers.With("from", s.from).With("to", s.to).With("parted_at", j.divergesAt)
	}
	before := logRange{max(s.from-compareMargin, j.log.FirstOffset(), j.sourceState.First), s.from}
	behind := logRange{s.to, min(s.to+compareMargin, j.log.Written().Load(), j.divergesAt)}
	for _, o := range append(j.nearbyDamage, j.damagedRanges...) {
		if o.to <= s.from {
			before.from = max(before.from, o.to)
		}
		if o.from >= s.to {
			behind.to = min(behind.to, o.from)
		}
	}
	equal := int64(0)
	for _, side := range []logRange{before, behind} {
		if side.from >= side.to {
			continue
		}
		data, err := j.readLocal(side.from, side.to)
		if err == nil {
			err = j.compareChecksum(ctx, side.from, data)
		}
		if errors.Is(err, ErrChanged) {
			err = ErrHistoryDiffers.With("compared_from", side.from).With("compared_to", side.to).
				WithMsg("the bytes beside the damage are not the same in the source").
				WithRemedy("`tandemctl verify` of both nodes shows where they differ; where it is but a few bytes and the source is right, " +
					"`tandemctl repair NODE --from PEER --range FIRST-END` over all of it; else name a node that has followed the same master")
		}
		if err != nil {
			return err
		}
		equal += side.to - side.from
	}
	if equal == 0 && j.commonEpochCount == 0 {
		return ErrHistoryDiffers.With("from", s.from).With("to", s.to).
			WithMsg("neither epochs nor equal bytes say that the source has the same history")
	}
	return nil
}

// readLocal returns bytes of this node's log.
func (j *job) readLocal(from, to int64) ([]byte, error) {
	out := make([]byte, 0, to-from)
	for from < to {
		b, release, err := j.log.View(from, int(to-from))
		if err != nil {
			return nil, fmt.Errorf("read log at %d: %w", from, err)
		}
		out = append(out, b...)
		from += int64(len(b))
		release()
		if len(b) == 0 {
			return nil, ErrChanged.With("offset", from).WithMsg("the log was truncated meanwhile")
		}
	}
	return out, nil
}

// compareChecksum returns ErrChanged unless the source's checksum of a range equals the checksum of data.
func (j *job) compareChecksum(ctx context.Context, from int64, data []byte) error {
	for off := int64(0); off < int64(len(data)); {
		n := min(int64(len(data))-off, 64<<20)
		cctx, cancel := context.WithTimeout(ctx, callTimeout)
		sums, to, err := j.opts.PeerClient.RangeChecksum(cctx, j.SourceAddress, from+off, from+off+n,
			max(n, minChecksumRange))
		cancel()
		if err != nil {
			return fmt.Errorf("ask for a checksum: %w", err)
		}
		if to != from+off+n || len(sums) != 1 || sums[0] != crc32.Checksum(data[off:off+n], castagnoli) {
			return ErrChanged.With("from", from+off).With("to", from+off+n)
		}
		off += n
	}
	return nil
}

// fetchRecords returns the source's next complete records in [at, to), within one file, and verifies them.
func (j *job) fetchRecords(ctx context.Context, at, to int64) ([]byte, error) {
	size := j.log.FileSize()
	end := at - at%size + size
	for want := int64(fetchSize); ; want *= 2 {
		upTo := min(at+want, to, end)
		cctx, cancel := context.WithTimeout(ctx, callTimeout)
		data, err := j.opts.PeerClient.Range(cctx, j.SourceAddress, at, upTo)
		cancel()
		if err != nil {
			return nil, fmt.Errorf("fetch [%d, %d): %w", at, upTo, err)
		}
		if int64(len(data)) != upTo-at {
			return nil, ErrChanged.With("offset", at).With("want", upTo-at).With("got", len(data))
		}
		n, err := completeRecordsSize(data, at, end)
		if err != nil {
			return nil, ErrDamaged.Wrap(err)
		}
		last := upTo == min(to, end)
		if last && n < len(data) || n == 0 && want > maxRecordSize {
			return nil, ErrHistoryDiffers.With("offset", at+int64(n)).With("to", upTo).
				WithMsg("the source's records do not end where this node's do")
		}
		if n > 0 {
			return data[:n], j.compareChecksum(ctx, at, data[:n])
		}
	}
}

// completeRecordsSize returns how many bytes of b, from offset at on, are complete records; the last one may be split.
func completeRecordsSize(b []byte, at, fileEnd int64) (int, error) {
	n := 0
	for n < len(b) {
		size, kind, err := record.Check(b[n:], at+int64(n), record.CheckOptions{CRC: true, Offset: true})
		var bad *record.CorruptError
		switch {
		case errors.As(err, &bad) && bad.Short:
			return n, nil
		case err != nil:
			return n, err
		case kind == record.End && fileEnd-at-int64(n) < record.BlankSize:
			return len(b), nil
		case kind == record.End:
			return n, record.ErrCorrupt.With("offset", at+int64(n)).WithMsg("there is no record, only zeros")
		case kind == record.Blank && at+int64(n+size) != fileEnd:
			return n, &record.CorruptError{Offset: at + int64(n), Field: "blankSize", Want: fileEnd - at - int64(n), Got: int64(size)}
		}
		n += size
	}
	return n, nil
}

// overwriteLocal writes verified bytes into the log, and repairs their units.
func (j *job) overwriteLocal(at int64, data []byte, r *RangeResult) error {
	if j.DryRun {
		have, err := j.readLocal(at, at+int64(len(data)))
		for i := range have {
			if have[i] != data[i] {
				r.ChangedBytes++
			}
		}
		return err
	}
	did, err := j.log.Overwrite(at, data, j.opts.MaxBackupBytes)
	if err != nil {
		return fmt.Errorf("write [%d, %d): %w", at, at+int64(len(data)), err)
	}
	r.ChangedBytes += did.Changed
	if did.Kept != "" {
		r.BackupFiles = append(r.BackupFiles, did.Kept)
	}
	if j.opts.OnReplaced != nil {
		j.opts.OnReplaced(at, at+int64(len(data)))
	}
	units, err := j.opts.Queues.Repair(at, at+int64(len(data)))
	r.RewrittenUnits += units
	return err
}
