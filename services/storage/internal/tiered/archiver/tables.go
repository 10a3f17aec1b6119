package archiver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"google.golang.org/grpc"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/metadata/tableversion"
)

// Tables is where the topics, groups, offsets and accounts come from.
type Tables interface {
	// Versions fails unless the node leads in the storage's epoch, as only then its tables are current.
	Versions(ctx context.Context, epoch int64) (TableVersions, error)
	// Export returns tables as RocketMQ's files, by their names. The consumer offsets come with the progress of the
	// groups, if there is any.
	Export(ctx context.Context, kinds ...configsyncv1.Kind) (map[string][]byte, error)
	// Accounts returns the rights document.
	Accounts(ctx context.Context) ([]byte, error)
}

// TableVersions change with the content of the tables.
type TableVersions struct {
	// TopicsAndGroups has the checksums of those two tables.
	TopicsAndGroups [2]uint64
	Offsets         uint64
	// GroupStartsVersion changes when a group gets its first offset in a topic, or is reset.
	GroupStartsVersion uint64
	// AckProgressVersion stands for what the groups have finished beyond their offsets.
	AckProgressVersion int64
	// Accounts is empty unless the broker group keeps the accounts of its cluster, and there are some.
	Accounts string
	// ConfigSyncStartTime changes when the node restarts.
	ConfigSyncStartTime int64
}

// ConfigSyncTables is [Tables] for a storage with a config sync node beside it.
type ConfigSyncTables struct {
	Conn            grpc.ClientConnInterface
	Cluster, Broker string
}

// Versions implements [Tables].
func (c ConfigSyncTables) Versions(ctx context.Context, epoch int64) (TableVersions, error) {
	// A trace in each interval would bury the traces of sends.
	ctx = tracing.Untraced(ctx)
	req := &configsyncv1.StatusRequest{WithProgress: true}
	st, err := configsyncv1.NewConfigAdminServiceClient(c.Conn).Status(ctx, req)
	switch {
	case err != nil:
		return TableVersions{}, err
	case st.GetCluster() != c.Cluster || st.GetBrokerName() != c.Broker:
		return TableVersions{}, fmt.Errorf("it belongs to %s of cluster %s", st.GetBrokerName(), st.GetCluster())
	case !st.GetOpen() || st.GetStorageAddress() != "" && st.GetEpoch() != epoch: // It may have a fixed role.
		return TableVersions{}, fmt.Errorf("it does not lead in epoch %d", epoch)
	}
	tables := tableversion.FromStatus(st)
	v := TableVersions{
		TopicsAndGroups: [2]uint64{tables.GetTopics().GetSum(), tables.GetGroups().GetSum()},
		Offsets:         tables.GetOffsets().GetSum(), ConfigSyncStartTime: st.GetStartedAt().AsTime().UnixNano(),
		GroupStartsVersion: st.GetStartsSum(), AckProgressVersion: st.GetProgressVersion(),
	}
	if r := st.GetRights(); st.GetKeepsAccounts() && r.GetDocumentId() != "" {
		v.Accounts = fmt.Sprintf("%s %d %d", r.GetDocumentId(), r.GetEpoch(), r.GetCounter())
	}
	return v, nil
}

// Export implements [Tables].
func (c ConfigSyncTables) Export(ctx context.Context, kinds ...configsyncv1.Kind) (map[string][]byte, error) {
	stream, err := configsyncv1.NewConfigAdminServiceClient(c.Conn).Export(ctx, &configsyncv1.ExportRequest{
		Kinds: kinds, WithProgress: slices.Contains(kinds, configsyncv1.Kind_KIND_CONSUMER_OFFSETS),
	})
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return files, nil
		} else if err != nil {
			return nil, err
		}
		files[part.GetFileName()] = append(files[part.GetFileName()], part.GetData()...)
	}
}

// Accounts implements [Tables].
func (c ConfigSyncTables) Accounts(ctx context.Context) ([]byte, error) {
	export, err := configsyncv1.NewRightsServiceClient(c.Conn).ExportRights(ctx, &configsyncv1.ExportRightsRequest{})
	return export.GetDocument(), err
}

// FileTables is [Tables] for a storage without config sync. It reads the files in the folder, which nothing changes.
type FileTables struct {
	FS   vfs.FS
	Root string
}

// Versions implements [Tables].
func (FileTables) Versions(context.Context, int64) (TableVersions, error) {
	return TableVersions{}, nil
}

// Accounts implements [Tables].
func (FileTables) Accounts(context.Context) ([]byte, error) { return nil, nil }

// Export implements [Tables]. A file that is missing is an empty table, as a restore needs all four.
func (s FileTables) Export(_ context.Context, kinds ...configsyncv1.Kind) (map[string][]byte, error) {
	type table struct{ file, field string }
	tables := map[configsyncv1.Kind]table{
		configsyncv1.Kind_KIND_TOPICS:              {"topics.json", "topicConfigTable"},
		configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS: {"subscriptionGroup.json", "subscriptionGroupTable"},
		configsyncv1.Kind_KIND_CONSUMER_OFFSETS:    {"consumerOffset.json", "offsetTable"},
		configsyncv1.Kind_KIND_DELAY_OFFSETS:       {"delayOffset.json", "offsetTable"},
	}
	files := map[string][]byte{}
	for _, kind := range kinds {
		t := tables[kind]
		data, err := durable.ReadFile(s.FS, filepath.Join(s.Root, "config", t.file))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if files[t.file] = data; len(data) == 0 {
			files[t.file] = fmt.Appendf(nil, "{%q:{}}", t.field)
		}
	}
	return files, nil
}
