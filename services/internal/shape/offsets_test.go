package shape_test

import (
	"errors"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/shape"
)

func TestTheProgressOfPopIsFoundInTheFileOfEnableLmq(t *testing.T) {
	root := t.TempDir()
	offsets := func(offset string) string {
		return `"offsetTable":{"revive@` + rocketmq.ReviveGroup + `":{0:` + offset + `}}}`
	}
	want := func(offset int64) {
		t.Helper()
		if got, err := shape.PopProgress(vfs.OS(), root, "revive"); err != nil || got[0] != offset {
			t.Errorf("%v, %v; want %d", got, err, offset)
		}
	}
	write(t, "{"+offsets("7"), root, "config", shape.LightOffsetsFile)
	want(7)
	write(t, "{"+offsets("3"), root, "config", "consumerOffset.json")
	write(t, `{"`+rocketmq.FieldOffsetsCopy+`":true,`+offsets("7"), root, "config", shape.LightOffsetsFile)
	want(3)
}

func TestTablesInOneDatabaseAreRefused(t *testing.T) {
	root := t.TempDir()
	database(t, root, "config", "metadata")
	found, err := shape.Tables(vfs.OS(), root)
	if err != nil || !errors.Is(found.Err(), shape.ErrTablesInRocksDB) {
		t.Errorf("%+v, %v", found, err)
	}
}
