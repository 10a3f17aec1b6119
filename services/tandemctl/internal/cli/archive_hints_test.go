package cli

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
)

func TestARetentionWithoutAnArchiveGetsAdvice(t *testing.T) {
	s, g := clienttest.Start(t, clienttest.Options{}), configtest.Start(t, 1)
	bySize := &storagev1.RetentionStatus{Policy: "maxLogSize 1GiB"}
	for _, tc := range []struct {
		flags     string
		retention *storagev1.RetentionStatus
		archive   *storagev1.ArchiveStatus
		advises   bool
	}{
		{"--retention 365d", bySize, nil, true},
		{"--queues 4", bySize, nil, false},
		{"--retention 30d", nil, nil, false},
		{"--retention 40d", bySize, &storagev1.ArchiveStatus{}, false},
		{"--retention default", bySize, nil, false},
	} {
		s.OnStatus(func(st *client.NodeStatus) { st.Retention, st.Archive = tc.retention, tc.archive })
		r := configCtl(t, g, "", strings.Fields("topic update t --create --addr "+s.Addr()+" "+tc.flags)...)
		if r.code != exitOK || hasAll(r, []string{"no archive", "maxLogSize 1GiB"}) != tc.advises {
			t.Errorf("%s: %+v", tc.flags, r)
		}
	}
}

func TestASearchSaysThatItLeavesOutTheArchive(t *testing.T) {
	s := clienttest.Start(t, clienttest.Options{})
	ctl(t, s.Addr(), "", "put", "-t", "demo", "x")
	for _, tc := range []struct {
		flags   string
		first   int64
		advises bool
	}{{"--id a", 4096, true}, {"--key a", 4096, true}, {"--since 1h", 4096, false}, {"--id a", 0, false}} {
		s.OnStatus(func(st *client.NodeStatus) {
			st.Archive, st.Watermarks = &storagev1.ArchiveStatus{}, &storagev1.Watermarks{FirstOffset: tc.first}
		})
		r := ctl(t, s.Addr(), "", strings.Fields("get -t demo "+tc.flags)...)
		if r.code != exitOK || hasAll(r, []string{"no message matches", "archive", "--since"}) != tc.advises {
			t.Errorf("%+v: %+v", tc, r)
		}
	}
}

func TestReadersSayThatTheArchiveFails(t *testing.T) {
	s := clienttest.Start(t, clienttest.Options{})
	s.OnStatus(func(st *client.NodeStatus) {
		st.Archive = &storagev1.ArchiveStatus{ReadFailure: &storagev1.ArchiveFailure{Message: "it is down", Remedy: "mend it"}}
	})
	node := startRefusingNode(t, func() error { return coordinator.ErrTopicNotFound })
	for _, line := range []string{"tail --from first", "consume -g billing --config-addr " + node} {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		_, errOut, wait := beginCtl(ctx, s.Addr(), strings.Fields(line+" -t demo")...)
		for !strings.Contains(errOut.String(), "mend it") && ctx.Err() == nil {
			select {
			case <-errOut.news:
			case <-ctx.Done():
			}
		}
		if cancel(); wait() != exitOK || strings.Count(errOut.String(), "it is down") != 1 {
			t.Errorf("%s:\n%s", line, errOut)
		}
	}
}

func TestConsumeReachesTheArchiveOnlyIfItIsAsked(t *testing.T) {
	for flags, local := range map[string]bool{"": true, "--from first": false, "--from earliest": false} {
		ctx, cancel := context.WithCancel(t.Context())
		var got atomic.Pointer[pb.LeaseRequest]
		addr := startLeasingNode(t, func(req *pb.LeaseRequest) error {
			got.Store(req)
			cancel()
			return coordinator.ErrTopicNotFound
		})
		_, errOut, wait := beginCtl(ctx, addr, strings.Fields("consume -t demo -g billing --config-addr "+addr+" "+flags)...)
		if code, req := wait(), got.Load(); code != exitOK || req.GetStartLocal() != local ||
			req.GetStart() != pb.StartPosition_START_POSITION_EARLIEST {
			t.Errorf("%q asks for %v\n%s", flags, req, errOut)
		}
	}
}
