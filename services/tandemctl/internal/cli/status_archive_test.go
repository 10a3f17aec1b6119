package cli

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
)

func TestStatusWithAnArchive(t *testing.T) {
	s, now := clienttest.Start(t, clienttest.Options{}), timestamppb.Now()
	type archive = storagev1.ArchiveStatus
	failure := &storagev1.ArchiveFailure{Reason: "ARCHIVE_DENIED", Message: "no access", Remedy: "mend the key"}
	for _, tc := range []struct {
		archive *archive
		code    int
		shown   string
	}{
		{&archive{}, exitOK, "archive s3://b: not reached yet\n"},
		{&archive{CompleteUntil: now}, exitOK, "up to date, 0 B stored, no gaps, nothing to restore yet\n"},
		{
			&archive{NewestPoint: now, BehindBytes: 7, Behind: durationpb.New(3 * time.Second), SizeBytes: 1 << 30},
			exitOK, "archive s3://b: 3s (7 B) behind, 1.0 GiB stored, no gaps\n",
		},
		{&archive{CompleteUntil: now, Gaps: []*storagev1.ArchiveGap{{ToOffset: 9, Time: now}}}, exitFailed, "stored, 1 gap"},
		{&archive{Failure: failure}, exitFailed, "! the archive fails: no access: ARCHIVE_DENIED\n    -> mend the key"},
		{
			&archive{Failure: failure, ReadFailure: &storagev1.ArchiveFailure{Reason: "ARCHIVE_DAMAGED", Message: "a bit"}},
			exitFailed, "-> mend the key\n  ! old messages cannot be read: a bit: ARCHIVE_DAMAGED",
		},
	} {
		tc.archive.Url, tc.archive.Uploads = "s3://b", true
		report(s, electing("", asMaster, func(s *client.NodeStatus) { s.Archive = tc.archive }))
		if r := ctl(t, s.Addr(), "", "status"); r.code != tc.code || !strings.Contains(r.out, tc.shown) {
			t.Errorf("%q: %+v", tc.shown, r)
		}
		if r := ctl(t, s.Addr(), "", "status", "-o", "json"); r.code != tc.code {
			t.Errorf("%q, JSON: %+v", tc.shown, r)
		}
	}
	report(s, electing("", asMaster))
	if r := ctl(t, s.Addr(), "", "status"); r.code != exitOK || strings.Contains(r.out, "archive") {
		t.Errorf("without an archive: %+v", r)
	}
}
