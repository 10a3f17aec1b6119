package cli

import (
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
)

func TestMessagesThatWait(t *testing.T) {
	s := clienttest.Start(t, clienttest.Options{})
	want := func(args string, code int, text string) {
		t.Helper()
		if r := ctl(t, s.Addr(), "", strings.Fields(args)...); r.code != code || !strings.Contains(r.out+r.err, text) {
			t.Errorf("%s: %+v", args, r)
		}
	}
	want("put -t demo --delay 2d a", exitOK, "RECALL HANDLE")
	want("put -t demo --at 2100-01-01 b", exitOK, " W-1\n")
	want("put -t demo --level 3 c", exitOK, "waits")
	want("put -t demo --half shop d", exitOK, "TRANSACTION")
	want("put -t demo --half shop --count 30 --stream e", exitOK, " W-33\n")
	want("recall -t demo W-0", exitOK, "recalled IDW-0")
	want("transaction commit -g shop W-3", exitOK, "committed W-3")
	want("transaction rollback -g shop W-4 -o json", exitOK, `{"outcome":"rolled back","transactionId":"W-4"}`)
	want("transaction commit -g shop W-4", exitFailed, "other outcome")
	s.Elapse()
	want("recall -t demo W-1", exitFailed, "has come")
	want("get -t demo --raw", exitOK, "d\nb\nc\n")
	want("get -t demo -o json", exitOK, `"TIMER_DELIVER_MS":"4102444800000"`)
	want("put -t demo --at 2001-01-01 x", exitOK, "is in the past")

	want("put -t demo --delay 1s --half shop x", exitUsage, "--delay and --half exclude")
	want("put -t demo --level 1 --batch 2 x", exitUsage, "--level and --batch exclude")
	want("put -t demo --half= x", exitUsage, "producer group")
	want("put -t demo --at 5m x", exitUsage, "--delay 5m")
	want("put -t demo --at noon x", exitUsage, "is not a time")
	want("put -t demo --delay -1s x", exitUsage, "negative")
	want("recall W-1", exitUsage, "--topic")
	want("transaction commit W-1", exitUsage, "--group")

	s.OnStatus(func(st *storagev1.StatusResponse) {
		st.Delivery = &storagev1.DeliveryStatus{
			Delivering: true, TimedMessages: 1, LevelMessages: 2, OpenTransactions: 3, BehindMs: 9000, Undeliverable: 4,
		}
	})
	want("status", exitOK, "waiting: 1 timed message, 2 with a delay level, 3 open transactions\n  ! delayed messages are")
	want("status", exitOK, "4 undeliverable messages")
}
