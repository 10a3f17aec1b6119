package registry

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
)

func (f folder) expectInLightFile(want string) {
	f.Helper()
	data, err := os.ReadFile(filepath.Join(f.dir, lightFile))
	must(f, err)
	if text := strings.Join(strings.Fields(string(data)), ""); !strings.Contains(text, want) {
		f.Errorf("the broker would read %s, want %s", text, want)
	}
}

func TestOffsetsInLiteTopicsAreWrittenForABrokerWithoutAnySetting(t *testing.T) {
	f := folder{t, t.TempDir()}
	f.run(nil, table.Reset{Topic: "t", Group: "g", Offset: 5})
	if _, err := os.Stat(filepath.Join(f.dir, lightFile)); err == nil {
		t.Error("a folder without lite topics has the file of a broker with enableLmq")
	}
	f.run(map[string]int64{"t@g": 5}, table.Reset{Topic: "%LMQ%$chat$a", Group: "g", Offset: 2})
	f.expectInLightFile(`"offsetTable":{"%LMQ%$chat$a@g":{0:2},"t@g":{0:5}}`)
}
