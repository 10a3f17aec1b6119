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
	return func(ctx context.Context, v *revision, name string) figures {
		syscall.Sync() // what the measurement before has left is not written during this one
		g := v.startStorages(ctx, &v.inProbe, layout{slaves: 1, file: file})
		return withPause(g.put(ctx, v, name, 1, diskCalls))
	}
}

// appendOnDisk measures appends to a new ledger whose files are on a disk.
func appendOnDisk(ctx context.Context, v *revision, name string) figures {
	syscall.Sync()
	return withPause(v.appendTo(ctx, v.startLedger(ctx, &v.inProbe), name, diskCalls))
}

// withPause adds how far the longest call stands out.
func withPause(got figures) figures {
	got[longestToP99] = got[longest] / got[p99]
	return got
}
