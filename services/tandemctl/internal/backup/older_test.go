package backup

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/archive/newfolder"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
)

// archivingNode is a master that says something about an archive.
type archivingNode struct {
	*node

	past   *storagev1.ArchivedPast
	status *storagev1.ArchiveStatus
}

func (n archivingNode) Status(ctx context.Context) (*client.NodeStatus, error) {
	s, err := n.node.Status(ctx)
	s.ArchivedPast, s.Archive = n.past, n.status
	return s, err
}

func TestARestoredBackupKnowsWhereItsOlderMessagesAre(t *testing.T) {
	const earlier = `{"version":1,"parents":[{"url":"/first","log":"7","history":[{"number":1,"id":"7"}],"to":4}]}`
	for name, tc := range map[string]struct {
		past      *storagev1.ArchivedPast
		status    *storagev1.ArchiveStatus
		skipOlder bool
		want      []string
	}{
		"no archive":       {},
		"given up":         {past: &storagev1.ArchivedPast{}},
		"nothing is older": {past: &storagev1.ArchivedPast{Url: "/a", FromOffset: 8}},
		"skipped":          {past: &storagev1.ArchivedPast{Url: "/a"}, skipOlder: true},
		"a past":           {past: &storagev1.ArchivedPast{Url: "/a"}, want: []string{"/a"}},
		"without a note":   {status: &storagev1.ArchiveStatus{Url: "/a"}, want: []string{"/a"}},
		"a restored log":   {past: &storagev1.ArchivedPast{Url: "/a", Parents: earlier}, want: []string{"/first", "/a"}},
	} {
		n, dir := newNode(), t.TempDir()
		n.epochs[0].Epoch = 1
		source := n.source()
		source.Master = archivingNode{n, tc.past, tc.status}
		var b bytes.Buffer
		_, err := Write(t.Context(), &b, source)
		if err == nil {
			_, err = Restore(&b, dir, tc.skipOlder)
		}
		data, _, _ := durable.ReadChecked(vfs.OS(), filepath.Join(dir, parents.File))
		list, _ := parents.Parse(data)
		var got []string
		for _, p := range list {
			got = append(got, p.URL)
		}
		if err != nil || !slices.Equal(got, tc.want) || len(data) > 0 && list[len(list)-1].To != 8 {
			t.Errorf("%s: the parents are %+v: %v", name, list, err)
		}
	}
}

func TestABackupWithoutTheNoteLeavesItsOrigin(t *testing.T) {
	first := record.Append(nil, &record.Draft{Topic: "T"}, false)
	record.Stamp(first, 0, 4096, 77)
	for known, want := range map[bool][]byte{true: nil, false: parents.Origin{Offset: 4096, StoreTime: 77}.Encode()} {
		dir := t.TempDir()
		err := errors.Join(
			os.Mkdir(filepath.Join(dir, newfolder.OwnDir), 0o700),
			os.Mkdir(filepath.Join(dir, newfolder.LogDir), 0o700),
			os.WriteFile(filepath.Join(dir, newfolder.LogFile(4096)), first, 0o600),
			writeOlder(vfs.OS(), dir, &Manifest{First: 4096, End: 8192, pastKnown: known}))
		got, _, _ := durable.ReadChecked(vfs.OS(), filepath.Join(dir, parents.OriginFile))
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("the origin is %q, want %q: %v", got, want, err)
		}
	}
}
