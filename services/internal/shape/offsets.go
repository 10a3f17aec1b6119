package shape

import (
	"cmp"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
	"github.com/tandemlog/tandem/pkg/vfs"
)

const (
	// LightOffsetsFile has the offsets of all groups of a broker with enableLmq, in place of consumerOffset.json.
	LightOffsetsFile = "lmqConsumerOffset.json"

	// copyTime is how far apart the times of two files can be only because a folder was copied without its times.
	copyTime = 2 * time.Second
)

// LightOffsets is what a folder config/ shows of LightOffsetsFile. A broker whose enableLmq was changed has left both
// files of offsets, and nothing in the folder names the one that it has used last.
type LightOffsets struct {
	Exists  bool // the file or its backup is there
	Foreign bool // a broker was the last to write it; the fields below are set only then
	// Order is above 0 if it was written after consumerOffset.json, below 0 if before, and 0 if their times do not say.
	Order int
	// Current says that it has the offsets, and consumerOffset.json has not.
	Current bool
	// Abandoned says that the broker has gone on for long without writing it.
	Abandoned bool
}

// FindLightOffsets looks at the folder config, which has a broker's tables. Errors are left to who reads the files.
func FindLightOffsets(fsys vfs.FS, config string) LightOffsets {
	d := dir{fsys, config}
	written, exists := d.written(LightOffsetsFile)
	if !exists || d.isCopy() {
		return LightOffsets{Exists: exists}
	}
	found := LightOffsets{Exists: true, Foreign: true}
	switch other, both := d.written(offsetsFile); {
	case !both || written.Sub(other) > copyTime:
		found.Order, found.Current = 1, true
	case other.Sub(written) > copyTime:
		found.Order = -1
	default:
		found.Current = d.lightIsAhead()
	}
	// Every broker writes its filters every 10 s and at its stop, and Tandem never does.
	running, _ := d.written(filtersFile)
	found.Abandoned = running.Sub(written) > time.Minute
	return found
}

// written returns the time of a table's file, or of its backup.
func (d dir) written(name string) (time.Time, bool) {
	for _, name := range []string{name, name + ".bak"} {
		if info, err := d.fsys.Stat(d.sub(name).path); err == nil {
			return info.ModTime, true
		}
	}
	return time.Time{}, false
}

func (d dir) isCopy() (is bool) {
	err := d.table(LightOffsetsFile, func(r *fastjson.Reader) error {
		return r.Object(func(key []byte) error {
			is = is || string(key) == rocketmq.FieldOffsetsCopy
			return r.Skip()
		})
	})
	return is && err == nil
}

// lightIsAhead reports whether LightOffsetsFile is ahead of consumerOffset.json in most queues that both have, or else
// has more entries.
func (d dir) lightIsAhead() bool {
	light, err := d.offsetsIn(LightOffsetsFile, "")
	plain, plainErr := d.offsetsIn(offsetsFile, "")
	if err != nil || plainErr != nil {
		return err == nil
	}
	return cmp.Or(CompareOffsets(light, plain), cmp.Compare(len(light), len(plain))) > 0
}

// CompareOffsets is above 0 if a is ahead of b in more queues than b is ahead of a. Only queues that both have count.
func CompareOffsets(a, b map[string]map[int64]int64) (lead int) {
	for name, queues := range a {
		for id, offset := range queues {
			if other, both := b[name][id]; both {
				lead += cmp.Compare(offset, other)
			}
		}
	}
	return lead
}

// OffsetsFile returns the name of the file that has the consumer offsets in the folder config.
func OffsetsFile(fsys vfs.FS, config string) string {
	if FindLightOffsets(fsys, config).Current {
		return LightOffsetsFile
	}
	return offsetsFile
}

// ConsumerOffsets returns the offsets of all groups in the folder root, by topic@group and queue.
func ConsumerOffsets(fsys vfs.FS, root string) (map[string]map[int64]int64, error) {
	return dir{fsys, root}.offsets("")
}

// offsets returns the rows of the consumer offsets whose names end in suffix, by the rest of the name.
func (d dir) offsets(suffix string) (map[string]map[int64]int64, error) {
	config := d.sub(configDir)
	return config.offsetsIn(OffsetsFile(d.fsys, config.path), suffix)
}

func (d dir) offsetsIn(file, suffix string) (map[string]map[int64]int64, error) {
	all := map[string]map[int64]int64{}
	return all, d.table(file, func(r *fastjson.Reader) error {
		return members(r, "offsetTable", func(name string) error {
			topic, is := strings.CutSuffix(name, suffix)
			if !is {
				return r.Skip()
			}
			offsets, err := numbers(r)
			all[topic] = offsets
			return err
		})
	})
}
