package main

import (
	"context"
	"syscall"
	"time"
)

func diskProbes() []probe {
	return []probe{
		{putDisk, putOnDisk(defaultFile), alone},
		{putDiskSmall, putOnDisk(smallFile), alone},
		{addDisk, appendOnDisk, alone},
	}
}

// diskCalls are large and last long, so that flushes, checkpoints and new files fall into a measurement.
var diskCalls = calls{plain: byCall, under: 16, body: 16 << 10, time: 4 * time.Second}

// putOnDisk measures puts to a new master and its slave whose files, of that length, are on a disk.
func putOnDisk(file int) measurement {
	return func(ctx context.Context, v *revision, name string) (map[string]float64, error) {
		syscall.Sync() // what the measurement before has left is not written during this one
		g, err := v.startStorages(ctx, &v.inProbe, v.disk, layout{slaves: 1, file: file})
		if err != nil {
			return nil, err
		}
		return withPause(g.put(ctx, v, name, 1, diskCalls))
	}
}

// appendOnDisk measures appends to a new ledger whose files are on a disk.
func appendOnDisk(ctx context.Context, v *revision, name string) (map[string]float64, error) {
	syscall.Sync()
	nodes, err := v.startLedger(ctx, &v.inProbe, v.disk)
	if err != nil {
		return nil, err
	}
	return withPause(v.appendTo(ctx, nodes, name, diskCalls))
}

// withPause adds how far the longest call stands out.
func withPause(got map[string]float64, err error) (map[string]float64, error) {
	if err == nil {
		got[longestToP99] = got[longest] / got[p99]
	}
	return got, err
}
