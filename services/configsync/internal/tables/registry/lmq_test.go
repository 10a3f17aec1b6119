package registry

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry/disk"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

const plainFile, lightFile = "consumerOffset.json", "lmqConsumerOffset.json"

// folder is a real config/, as the times of its files count.
type folder struct {
	*testing.T
	dir string
}

// write writes a file as a broker did so long ago.
func (f folder) write(name, text string, ago time.Duration) {
	f.Helper()
	must(f, os.WriteFile(filepath.Join(f.dir, name), []byte(text), 0o600))
	f.age(name, ago)
}

func (f folder) age(name string, ago time.Duration) {
	f.Helper()
	at := time.Now().Truncate(time.Hour).Add(-ago)
	must(f, os.Chtimes(filepath.Join(f.dir, name), at, at))
}

// run opens the folder, wants these offsets of queue 0, takes the resets, and stops. The check must agree with it.
func (f folder) run(want map[string]int64, resets ...table.Reset) {
	f.Helper()
	found, err := disk.Inspect(vfs.OS(), f.dir, entry.ConsumerOffsets)
	must(f, errors.Join(err, found.BrokenErr))
	r, err := Open(vfs.OS(), f.dir, Options{})
	must(f, err)
	if got := offsetsOf(r); fmt.Sprint(got) != fmt.Sprint(want) || found.EntryCount != r.Snapshot(entry.ConsumerOffsets).Len() {
		f.Errorf("the offsets are %v, and the check counts %d; want %v", got, found.EntryCount, want)
	}
	if len(resets) > 0 {
		_, err = r.ResetOffsets(f.Context(), resets)
		must(f, err)
	}
	stop(f, r)
}

func offsetsOf(r *Registry) map[string]int64 {
	all := map[string]int64{}
	for key, offsets := range r.AllOffsets("") {
		if q, ok := offsets.Get(0); ok && q.Offset >= 0 {
			all[key] = q.Offset
		}
	}
	return all
}

func TestTheOffsetsThatABrokerHasWrittenLastCount(t *testing.T) {
	for name, tc := range map[string]struct {
		plain, light time.Duration // the ages of the files; below 0: there is none
		inPlain      int64
		want         int64
	}{
		"only the light file":          {-1, 0, 0, 60},
		"enableLmq was switched on":    {time.Hour, 0, 90, 60},
		"enableLmq was switched off":   {0, time.Hour, 10, 10},
		"copied, the light file leads": {0, 0, 10, 60},
		"copied, the plain file leads": {0, 0, 90, 90},
	} {
		t.Run(name, func(t *testing.T) {
			f := folder{t, t.TempDir()}
			f.write(lightFile, `{"lmqOffsetTable":{},"offsetTable":{"t@g":{0:60}}}`, tc.light)
			if tc.plain >= 0 {
				f.write(plainFile, fmt.Sprintf(`{"offsetTable":{"t@g":{0:%d}}}`, tc.inPlain), tc.plain)
			}
			f.run(map[string]int64{"t@g": tc.want}, table.Reset{Topic: "t", Group: "g", Offset: 5})
			f.run(map[string]int64{"t@g": 5})
		})
	}
}

func TestOffsetsGoBackToABrokerWithLightQueuesAndComeAgain(t *testing.T) {
	f := folder{t, t.TempDir()}
	f.write(lightFile+".bak", `{"lmqOffsetTable":{"%LMQ%a@%LMQ%c@@@1":7},"offsetTable":{"t@g":{0:60}}}`, time.Hour)
	f.run(map[string]int64{"t@g": 60, "%LMQ%a@%LMQ%c@@@1": 7}, table.Reset{Topic: "t", Group: "g", Offset: 80})
	data, err := os.ReadFile(filepath.Join(f.dir, lightFile))
	must(t, err)
	const want = `"lmqOffsetTable":{"%LMQ%a@%LMQ%c@@@1":7},"offsetTable":{"t@g":{0:80}}`
	if text := strings.Join(strings.Fields(string(data)), ""); !strings.Contains(text, want) {
		t.Errorf("the broker would read %s", text)
	}
	f.age(plainFile, time.Hour)
	f.write(lightFile, `{"offsetTable":{"t@g":{0:30}}}`, 0)
	f.run(map[string]int64{"t@g": 30})

	// The folder is copied without its times: the broker's version says that it has run later.
	f.age(plainFile, 0)
	f.write(lightFile, fmt.Sprintf(`{"dataVersion":{"timestamp":%d},"offsetTable":{"t@g":{0:20}}}`, int64(1)<<50), 0)
	f.run(map[string]int64{"t@g": 20})
}

func TestLightOffsetsThatAnEarlierReleaseHasPassedOverAreAdded(t *testing.T) {
	for abandoned, want := range map[bool]map[string]int64{
		false: {"t@idle": 60, "t@reset": 5},
		true:  {"t@reset": 5},
	} {
		f := folder{t, t.TempDir()}
		f.run(nil, table.Reset{Topic: "t", Group: "reset", Offset: 5}, table.Reset{Topic: "t", Group: "gone", Offset: -1})
		f.write(lightFile, `{"offsetTable":{"t@idle":{0:60},"t@reset":{0:60},"t@gone":{0:60}}}`, 2*time.Hour)
		f.write("consumerFilter.json", `{}`, map[bool]time.Duration{false: 2 * time.Hour, true: time.Hour}[abandoned])
		f.run(want)
		f.run(want)
	}
}

func TestUnreadableLightOffsetsAreNoEmptyTable(t *testing.T) {
	f := newDisk(t)
	poke(t, f, "/c/"+lightFile, `{"offsetTable":{"t@g"`)
	if err := open(t, f).CheckComplete(entry.ConsumerOffsets); !errors.Is(err, disk.ErrBroken) {
		t.Errorf("%v", err)
	}
}

func TestLightOffsetsAreTakenOnceThroughACrash(t *testing.T) {
	f := newDisk(t)
	must(t, durable.WriteFile(f, "/c/"+lightFile, []byte(`{"offsetTable":{"t@g":{0:60}}}`)))
	r := open(t, f)
	_, err := r.ResetOffsets(t.Context(), []table.Reset{{Topic: "t", Group: "g", Offset: 5}})
	must(t, err)
	if got := offsetsOf(reopen(t, r, memfs.OnlySynced)); got["t@g"] != 5 {
		t.Errorf("%v", got)
	}
}

func TestAFolderOfItsOwnKeepsLightOffsetsOnRequest(t *testing.T) {
	f := newDisk(t)
	r, err := Open(f, "/c", Options{WriteLMQCopy: true})
	must(t, err)
	_, err = r.CommitOffsets(t.Context(), []table.Commit{{Topic: "t", Group: "g", Offset: 3}}, true)
	must(t, err)
	stop(t, r)
	if data, err := durable.ReadFile(f, "/c/"+lightFile); err != nil || !strings.Contains(string(data), `"t@g":{0:3`) {
		t.Errorf("%s, %v", data, err)
	}
}
