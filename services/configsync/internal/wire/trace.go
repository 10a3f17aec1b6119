package wire

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
)

// Trace returns the wire form of the sampled changes in a transfer, or nil if there are none.
func Trace(changes []tabletrace.Change, sent time.Time) *configsyncv1.TransferTrace {
	if len(changes) == 0 {
		return nil
	}
	out := &configsyncv1.TransferTrace{SendTime: timestamppb.New(sent)}
	for _, c := range changes {
		out.Changes = append(out.Changes,
			&configsyncv1.TransferTrace_Change{TraceParent: c.Parent, Version: Version(c.Version), Entry: c.Entry})
	}
	return out
}

// ChangesOf returns the sampled changes in a transfer, up to their bound.
func ChangesOf(t *configsyncv1.TransferTrace) []tabletrace.Change {
	out := make([]tabletrace.Change, min(len(t.GetChanges()), tabletrace.MaxChanges))
	for i, c := range t.GetChanges()[:len(out)] {
		out[i] = tabletrace.Change{Parent: c.GetTraceParent(), Version: VersionOf(c.GetVersion()), Entry: c.GetEntry()}
	}
	return out
}
