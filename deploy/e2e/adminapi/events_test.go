package adminapi

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// saveOldElections gives one storage the events that events.py expects. Election n is at second n of 1970.
func saveOldElections(t *testing.T, dir string) {
	var saved storagev1.SavedEvents
	for n := int64(1); n <= 5000; n++ {
		at := time.Unix(n, 0)
		saved.Events = append(saved.Events, &storagev1.Event{
			Id: fmt.Sprintf("%016x%08x", at.UnixNano(), 0), Time: timestamppb.New(at), Epoch: n,
			Kind: storagev1.EventKind_EVENT_KIND_ELECTION, Cause: "MASTER_SILENT", TraceId: fmt.Sprintf("%032x", n),
			Node: "mq-1:10911", PreviousMaster: "mq-0:10911", Voters: []string{"mq-1:10911", "mq-2:10911"},
		})
	}
	data, err := proto.Marshal(&saved)
	testkit.Must(t, err)
	testkit.Must(t, durable.WriteNote(vfs.OS(), filepath.Join(dir, "tandem", "events"), data))
}
