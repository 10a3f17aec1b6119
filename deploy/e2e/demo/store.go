package main

import (
	"bytes"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

// sameLogs fails unless two stores have all of the log up to end, and the same bytes.
func sameLogs(a, b string, end int64) {
	files, size := rig.LogFiles(a, 0, end), 0
	for _, file := range files {
		size += len(file)
	}
	must.Hold(int64(size) == end, "%s holds %d bytes, its log should end at %d", a, size, end)
	must.Dof(rig.CompareFiles(files, rig.LogFiles(b, 0, end)), "the logs of %s and %s", a, b)
}

// beginWith fails at the first queue of have that does not begin with want's units.
func beginWith(have, want map[string][]byte) {
	must.Hold(len(want) > 0, "RocketMQ's slave has no queues to compare with")
	for k, w := range want {
		must.Hold(bytes.HasPrefix(have[k], w),
			"queue %s does not begin with the %d units that RocketMQ's slave built", k, len(w)/rig.UnitSize)
	}
}
