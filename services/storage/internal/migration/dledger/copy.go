package dledger

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// copier writes the new log.
type copier struct {
	*Plan
	scanner     *scanner
	out         *bufio.Writer
	onProgress  func(offset int64)
	offsetShift int64 // the distance from the start of an old file to the start of its new one

	newLogEnd   int64 // the end of the new log
	recordCount int64
}

func (c *copier) copyLog(ctx context.Context) error {
	var syncing errgroup.Group // the disk takes one file while the next is read
	syncing.SetLimit(1)
	for i, f := range c.logSource.logFiles {
		out, err := createFile(c.logSource.fsys,
			filepath.Join(c.targetDir, logDir, mappedfile.Name(f.start+c.offsetShift)))
		if err != nil {
			return errors.Join(err, syncing.Wait())
		}
		c.out.Reset(io.NewOffsetWriter(out, 0))
		if err := c.copyFile(ctx, f, i == len(c.logSource.logFiles)-1); err != nil {
			return errors.Join(err, out.Close(), syncing.Wait())
		}
		syncing.Go(func() error { return out.resizeSyncAndClose(f.size) })
	}
	return syncing.Wait()
}

func (c *copier) copyFile(ctx context.Context, f logFile, last bool) error {
	c.newLogEnd = f.start + c.offsetShift
	shown := f.start
	closed, err := c.scanner.scan(f, func(rec []byte, v *record.View, at int64) error {
		if err := c.copyRecord(rec, v, at); err != nil || at-shown < chunkSize {
			return err
		}
		shown = at
		c.onProgress(at)
		return ctx.Err()
	})
	switch {
	case err != nil:
		return err
	case last && c.scanner.offset != c.logSource.EndOffset, !last && !closed:
		return ErrDamaged.WithMsg("%s is damaged after entry %d: %s", f.path, c.scanner.lastEntry.Index,
			cmp.Or(c.scanner.defect, "zeros follow")).With("offset", c.scanner.offset)
	case !last:
		_, _ = c.out.Write(record.AppendBlank(nil, int32(f.end()+c.offsetShift-c.newLogEnd))) // Flush has the error
	}
	return cmp.Or(c.out.Flush(), ctx.Err())
}

func (c *copier) copyRecord(rec []byte, v *record.View, at int64) (err error) {
	if record.Transaction(v.SysFlag) >= record.TransactionCommit {
		if v.PreparedTransactionOffset, err = c.newOffsetOf(v.PreparedTransactionOffset); err != nil {
			return err
		}
	}
	if c.queues.addRecord(v, at) { // It must not be queued in place of the later message.
		v.SysFlag |= record.TransactionRollback
	}
	v.PhysicalOffset = c.newLogEnd
	record.Restamp(rec, v)
	c.newLogEnd, c.recordCount = c.newLogEnd+int64(len(rec)), c.recordCount+1
	_, err = c.out.Write(rec)
	return err
}

// newOffsetOf returns the new offset of the record at an old one. An offset without a record is returned unchanged, and
// lies before the new log.
func (c *copier) newOffsetOf(offset int64) (int64, error) {
	f, has := c.logSource.fileAt(offset)
	switch {
	case has && f.firstIndex < 0:
		return offset + c.offsetShift, nil
	case !has || offset < f.start+headerSize:
		return offset, nil
	}
	head, err := f.read(c.logSource.fsys, offset-headerSize, headerSize)
	if h, isEntry := parseHeader(head, offset-headerSize); isEntry {
		return offset + c.offsetShift - headerSize*(h.Index-f.firstIndex+1), nil
	}
	return offset, err
}
