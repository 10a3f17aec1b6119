package main

import (
	"bytes"
	"os"
	"path/filepath"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
)

// logBytes joins the files of a commitlog folder up to end.
func logBytes(store string, end int64) []byte {
	files := must.Get(os.ReadDir(filepath.Join(store, "commitlog")))
	var all []byte
	for _, f := range files {
		b := must.Get(os.ReadFile(filepath.Join(store, "commitlog", f.Name())))
		all = append(all, b...)
	}
	must.Hold(int64(len(all)) >= end, "%s holds %d bytes, its log should end at %d", store, len(all), end)
	return all[:end]
}

// beginWith fails at the first queue of have that does not begin with want's units.
func beginWith(have, want map[string][]byte) {
	must.Hold(len(want) > 0, "RocketMQ's slave has no queues to compare with")
	for k, w := range want {
		must.Hold(bytes.HasPrefix(have[k], w),
			"queue %s does not begin with the %d units that RocketMQ's slave built", k, len(w)/rig.UnitSize)
	}
}
