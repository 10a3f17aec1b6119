package statefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// siteSuffix names the file beside the lineage that says which site may serve.
const siteSuffix = "-site"

// SiteRecord is what a node must not forget about the two sites of its group. The names of its fields are part of the
// format, which the FORMAT.md of package epoch describes.
type SiteRecord struct {
	epoch.Site
	// Standby says that ha.standby has named this node, and Drill that a drill has used the folder.
	Standby, Drill bool
	// Unlisted says that the node copies a group that does not list it.
	Unlisted bool
	// Asked is the last generation for which the node has asked in a planned switch.
	Asked int64 `json:",omitempty"`
	// Replaced has the addresses of the nodes from which this node has taken over as their standby.
	Replaced []string `json:",omitempty"`
	// CurrentAt is the last time at which this copy is known to have had all that the master had.
	CurrentAt time.Time `json:",omitzero"`
}

// ReadSite returns what WriteSite has saved, or the zero value.
func (f *Files) ReadSite() (r SiteRecord, err error) {
	data, _, err := durable.ReadChecked(f.fsys, f.lineagePath+siteSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	if err != nil {
		return r, epoch.ErrBadLineage.With("file", name+siteSuffix).Wrap(err).
			WithRemedy("restore the file, or start this node in an empty folder")
	}
	return r, nil
}

// WriteSite makes the record durable. It writes twice, so that the backup of the file has the fence too.
func (f *Files) WriteSite(r SiteRecord) error {
	data, err := json.Marshal(r)
	for copies := 0; copies < 2 && err == nil; copies++ {
		err = durable.WriteChecked(f.fsys, f.lineagePath+siteSuffix, data)
	}
	if err != nil {
		return fmt.Errorf("save which site may serve: %w", err)
	}
	return nil
}
