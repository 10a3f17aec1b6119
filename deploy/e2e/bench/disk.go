package main

import (
	"context"
	"errors"
	"syscall"
	"time"
)

// smallFile is the length of log files of which a measurement fills several, bytes.
const smallFile = 64 << 20

func diskProbes() []probe {
	return []probe{
		{putDisk, putOnDisk(streamFile), inside},
		{putDiskSmall, putOnDisk(smallFile), inside},
		{addDisk, appendOnDisk, inside},
	}
}

// diskCalls are large and last long, so that flushes, checkpoints and new files fall into a measurement.
func diskCalls() calls { return calls{plain: "yes", under: 16, body: 16 << 10, time: 4 * time.Second} }

// putOnDisk measures puts to a new master and its slave whose files, of that length, are on a disk.
func putOnDisk(fileSize int) measurement {
	return func(ctx context.Context, v *revision, name string) (_ map[string]float64, err error) {
		syscall.Sync() // what the measurement before has left is not written during this one
		p, err := v.newPair(ctx, v.onDisk(), fileSize)
		defer func() { err = errors.Join(err, p.end()) }()
		if err != nil {
			return nil, err
		}
		return withPause(p.measure(ctx, v, name, 1, diskCalls()))
	}
}

// appendOnDisk measures appends to a new ledger whose files are on a disk.
func appendOnDisk(ctx context.Context, v *revision, name string) (_ map[string]float64, err error) {
	syscall.Sync()
	l, err := v.newLedger(ctx, v.onDisk())
	defer func() { err = errors.Join(err, l.end()) }()
	if err != nil {
		return nil, err
	}
	return withPause(l.measure(ctx, v, name, diskCalls()))
}

// withPause adds how far the longest call stands out.
func withPause(got map[string]float64, err error) (map[string]float64, error) {
	if err == nil {
		got[longestToP99] = got[longest] / got[p99]
	}
	return got, err
}
