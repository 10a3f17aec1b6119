package backup

import (
	"time"

	"github.com/tandemlog/tandem/services/internal/archive/newfolder"
	"github.com/tandemlog/tandem/services/internal/archive/object"
)

// Names in an archive.
const (
	manifestName = "backup.json"
	sumsName     = "SHA256SUMS"
	tablesDir    = newfolder.TablesDir
)

// format is the version of archives that this package writes and reads.
const format = 1

// Manifest says what an archive has.
type Manifest struct {
	Format  int       `json:"format"`
	Cluster string    `json:"cluster"`
	Broker  string    `json:"broker"`
	Time    time.Time `json:"time"`
	// The log is [First, End), in files of FileSize bytes.
	First    int64 `json:"first"`
	End      int64 `json:"end"`
	FileSize int64 `json:"fileSize"`
	// Starts has the queues that had messages before First.
	Starts []Start `json:"starts,omitempty"`
	// SharedRoutes says that the broker group was founded with shared routes.
	SharedRoutes bool `json:"sharedRoutes,omitempty"`
}

// Start is the queue offset of the first message that a queue has, or will get, in the log.
type Start = object.Start

// logFile returns the name of the file that begins at offset, and how many bytes of the log it has.
func (m *Manifest) logFile(offset int64) (name string, size int64) {
	return newfolder.LogFile(offset), min(m.FileSize, m.End-offset)
}
