package restore

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
)

func TestOnlyANeededColdObjectStopsARestore(t *testing.T) {
	m := usual(t)
	m.bucket.Refuse(buckettest.Get, bucket.ErrCold, m.key(archive.KindEpoch, 0), m.key(archive.KindIndex, 4))
	o := m.options(memfs.New(), 0)
	o.SkipOlder = true
	m.restores(o, 4, 14, 12)
	for _, kind := range []archive.Kind{archive.KindPack, archive.KindIndex} {
		m.bucket.Refuse(buckettest.Get, bucket.ErrCold, m.key(kind, 8))
		m.fails(m.options(memfs.New(), 0), bucket.ErrCold, 20)
	}
}
