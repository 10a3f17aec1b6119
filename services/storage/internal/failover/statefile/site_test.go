package statefile

import (
	"encoding/json"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

func TestTheRecordOfTheSitesIsAsDescribedAndSurvivesDamage(t *testing.T) {
	want := SiteRecord{
		Site: epoch.Site{Generation: 1}, Standby: true, Replaced: []string{"mq-0:10911"}, CurrentAt: time.Unix(1e9, 0).UTC(),
	}
	text, _ := json.Marshal(want)
	if page, err := os.ReadFile("../epoch/FORMAT.md"); err != nil || !strings.Contains(string(page), string(text)) {
		t.Errorf("FORMAT.md lacks %s: %v", text, err)
	}
	f := New(memfs.New(), "root")
	for _, err := range []error{
		durable.MkdirAll(f.fsys, f.Dir()), f.WriteSite(SiteRecord{}), f.WriteSite(want),
		durable.WriteFile(f.fsys, f.lineagePath+siteSuffix, []byte("damaged")),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if got, err := f.ReadSite(); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestTheRecordsOfAnUnlistedStandbyAndOfItsMasterOpen(t *testing.T) {
	const flags = `{"Generation":0,"Elsewhere":false,"Joined":false,"Standby":false,"Drill":false,`
	const ofStandby = flags + `"Unlisted":true,"Replaced":["mq-0:10911"]}`
	const ofMaster = flags + `"Unlisted":false,"UnlistedSlave":{"Address":"dr-0:10911","Seen":"2001-09-09T01:00:00Z"}}`
	for text, want := range map[string]SiteRecord{
		ofStandby: {Unlisted: true, Replaced: []string{"mq-0:10911"}}, ofMaster: {},
	} {
		f := New(memfs.New(), "root")
		for _, err := range []error{
			durable.MkdirAll(f.fsys, f.Dir()), durable.WriteChecked(f.fsys, f.lineagePath+siteSuffix, []byte(text)),
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
		if got, err := f.ReadSite(); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
}
