package app

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/retention"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
)

// keeps has a node keep that many files of the log.
func keeps(files service.Size) func(*Config) {
	return func(c *Config) {
		c.MaxLogSize, c.CleanResourceInterval = files*c.MappedFileSizeCommitLog, 5*time.Millisecond
	}
}

// awaitRetention waits until the node has the log up to end, and no more of it than it keeps.
func (n *node) awaitRetention(end int64) *storagev1.StatusResponse {
	n.t.Helper()
	n.awaitEnd(end)
	return n.await("the removal", func(s *storagev1.StatusResponse) bool {
		return end-s.GetWatermarks().GetFirstOffset() <= int64(n.cfg.MaxLogSize)
	})
}

// putLarge puts messages to queue 0 of Large; four of them fill a file.
func (n *node) putLarge(count int) {
	n.t.Helper()
	body := make([]byte, 60<<10)
	for range count {
		n.put(body, to("Large", 0))
	}
}

func TestBadRetentionSettings(t *testing.T) {
	day := Hours(24 * time.Hour)
	for want, r := range map[string]Retention{
		"<nil>":                              {FileReservedTime: day, DeleteWhen: "04;16", DiskMaxUsedSpaceRatio: 75},
		"fileReservedTime: -24h is negative": {FileReservedTime: -day},
		"maxLogSize: -1 is negative":         {MaxLogSize: -1},
		"maxLogSize: 1GiB is less than two":  {MaxLogSize: 1 << 30},
		`deleteWhen: "24" is no hour`:        {FileReservedTime: day, DeleteWhen: "04;24"},
		"deleteWhen: removes expired":        {DeleteWhen: "04"},
		"diskMaxUsedSpaceRatio: removes":     {DiskMaxUsedSpaceRatio: 75},
		"diskMaxUsedSpaceRatio: 100 is not":  {FileReservedTime: day, DiskMaxUsedSpaceRatio: 100},
		"diskMaxUsedSpaceRatio: 90 is above": {FileReservedTime: day, DiskMaxUsedSpaceRatio: 90, DiskSpaceCleanForciblyRatio: 85},
		"diskSpaceCleanForciblyRatio: 1 is":  {DiskSpaceCleanForciblyRatio: 1},
	} {
		c := defaultConfig()
		c.Retention, c.CleanResourceInterval, c.MappedFileSizeCommitLog = r, time.Second, 1<<30
		if err := c.Validate(); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	for text, want := range map[string]Hours{"24": day, "24h": day, "1440m": day, "1d": day, "d": 0, "999999d": 0, "99999999999": 0} {
		var h Hours
		if err := h.UnmarshalText([]byte(text)); h != want || (err != nil) != (want == 0) ||
			err != nil && !strings.Contains(err.Error(), "is no time") {
			t.Errorf("%s: %v, %v", text, h, err)
		}
	}
	if p, err := defaultConfig().policy(); err != nil || p.Enabled() {
		t.Errorf("the defaults remove files: %+v, %v", p, err)
	}
}

func TestALogSizeWithoutItsUnitIsRefused(t *testing.T) {
	for size, refused := range map[service.Size]bool{500: true, 8<<10 - 1: true, 8 << 10: false} {
		c := defaultConfig()
		c.MaxLogSize = size
		if err := c.Validate(); (err != nil) != refused || refused && asError(err).Field != "maxLogSize" {
			t.Errorf("%v: %v", size, err)
		}
	}
}

func TestAnEmptiedQueueKeepsItsNextOffset(t *testing.T) {
	t.Parallel()
	n := alone(t, keeps(2), func(c *Config) { c.MappedFileSizeConsumeQueue, c.EnableLmq = 80, true }).start().awaitWritable()
	for range 10 {
		n.put([]byte("x"), to("Quiet", 0), func(r *storagev1.PutRequest) {
			r.Message.Properties = map[string]string{"INNER_MULTI_DISPATCH": "%LMQ%a"}
		})
	}
	n.putLarge(20)
	first := n.awaitRetention(n.end64()).GetWatermarks().GetFirstOffset()
	n.awaitMetric(float64(first), "storage_retention_removed_bytes_total", `cause="size"`)
	n.halt()
	root := n.cfg.StorePathRootDir
	if left, err := os.ReadDir(filepath.Join(root, "consumequeue/Quiet/0")); err != nil || len(left) != 1 {
		t.Errorf("files of the queue: %v, %v", left, err)
	}
	n.change(keeps(0))
	for _, lost := range []string{"", "tandem/queues tandem/queues.bak", "consumequeue", "consumequeue tandem/queues tandem/queues.bak"} {
		for name := range strings.FieldsSeq(lost) {
			testkit.Must(t, os.RemoveAll(filepath.Join(root, name)))
		}
		n.start().awaitWritable()
		for _, topic := range []string{"Quiet", "%LMQ%a"} {
			r, err := n.message().Get(t.Context(), &storagev1.GetRequest{Topic: topic})
			if err != nil || r.GetStatus() != storagev1.GetStatus_GET_STATUS_OFFSET_TOO_SMALL || r.GetNextQueueOffset() != 10 {
				t.Errorf("%s without %q: %v, %v", topic, lost, r, err)
			}
		}
		n.halt()
		if out, err := n.check(); err != nil {
			t.Errorf("without %q: %v\n%s", lost, err, out)
		}
	}
	if r := n.start().awaitWritable().put([]byte("x"), to("Quiet", 0)); r.GetQueueOffset() != 10 {
		t.Errorf("the next message: %v", r)
	}
	n.halt()
	// RocketMQ ends a queue at the first unit of zeros: those in front of the message have to be blank ones.
	if b, err := os.ReadFile(filepath.Join(root, "consumequeue/Quiet/0/00000000000000000160")); err != nil || b[8] != 0x7f {
		t.Errorf("% x, %v", b, err)
	}
	for _, name := range []string{"tandem/starts", "tandem/starts.bak"} {
		testkit.Must(t, os.WriteFile(filepath.Join(root, name), []byte("rot"), 0o600))
	}
	if out, err := n.check(); err == nil || !strings.Contains(out, "tandem/starts") {
		t.Errorf("check of a damaged file: %v\n%s", err, out)
	}
	if r := n.start().awaitWritable().put([]byte("x"), to("Quiet", 0)); r.GetQueueOffset() != 11 {
		t.Errorf("with a damaged file: %v", r)
	}
}

func TestASlaveThatStartedAnewGoesOnWithEveryQueue(t *testing.T) {
	t.Parallel()
	g := group(t, syncMaster, 2, keeps(2))
	master, archive, late := g[0], g[1], g[2]
	archive.change(keeps(0))
	for _, n := range g {
		n.start()
	}
	master.awaitSlaves(2)
	master.put([]byte("x"), to("Quiet", 0))
	had := master.end64()
	late.awaitEnd(had)
	late.halt()
	master.put([]byte("x"), to("Quiet", 0))
	master.put([]byte("x"), to("Unseen", 0))
	master.putLarge(20)
	first := master.awaitRetention(master.end64()).GetWatermarks().GetFirstOffset()
	gap := late.start().await("a new start", func(s *storagev1.StatusResponse) bool {
		return s.GetStartedAnew() != nil && s.GetWhole() && s.GetWatermarks().GetWrittenOffset() > first
	}).GetStartedAnew()
	if gap.GetFromOffset() != had || gap.GetToOffset() != first {
		t.Errorf("%v, want %d to %d", gap, had, first)
	}
	late.halt()
	late.start().awaitEnd(master.end64())
	late.clean()
	if at, skips := tailOne(t, master, archive, late); at != 0 || len(skips) > 0 {
		t.Errorf("a node has all, and Tail began at %d after %v", at, skips)
	}
	if at, skips := tailOne(t, master, alone(t), late); at != 12 || !slices.Equal(skips, []int64{0, 12}) {
		t.Errorf("Tail began at %d after %v", at, skips)
	}
	master.halt()
	if _, err := late.admin().Promote(t.Context(), &storagev1.PromoteRequest{}); err != nil {
		t.Fatal(err)
	}
	late.awaitSlaves(1)
	for topic, want := range map[string]int64{"Quiet": 2, "Unseen": 1, "Large": 20} {
		if r := late.put([]byte("x"), to(topic, 0)); r.GetQueueOffset() != want {
			t.Errorf("%s goes on at %d, want %d", topic, r.GetQueueOffset(), want)
		}
	}
	late.putLarge(8)
	master.start().awaitRetention(late.end64()) // a slave now
	if s := archive.status(); s.GetWatermarks().GetFirstOffset() != 0 || s.GetRetention() != nil {
		t.Errorf("the node without retention: %v", s)
	}
}

// tailOne returns the offset of the first message of Large that Tail gets from these nodes.
func tailOne(t *testing.T, nodes ...*node) (at int64, skips []int64) {
	t.Helper()
	var o client.Options
	for _, n := range nodes {
		o.Addresses = append(o.Addresses, n.cfg.Listen)
	}
	c, err := client.Dial(t.Context(), o)
	testkit.Must(t, err)
	defer func() { _ = c.Close() }()
	enough := errors.New("enough")
	tail := client.TailOptions{Topic: "Large", OnSkip: func(from, to int64) { skips = append(skips, from, to) }}
	err = c.Reader().Tail(t.Context(), tail, func(m *client.StoredMessage) error {
		at = m.GetQueueOffset()
		return enough
	})
	if !errors.Is(err, enough) {
		t.Fatal(err)
	}
	return at, skips
}

func TestWhatASlaveInSyncLacksStays(t *testing.T) {
	t.Parallel()
	n := alone(t, keeps(2), legacy, func(c *Config) { c.HAHousekeepingInterval = time.Hour }).start().awaitWritable()
	n.putLarge(5)
	s := testkit.DialSlave(t, n.cfg.HAListen)
	s.Report(n.end64())
	n.awaitSlaves(1)
	n.putLarge(15)
	n.await("the hold", func(s *storagev1.StatusResponse) bool {
		r := s.GetRetention()
		return r.GetReason() == retention.ReasonPeerLacks && r.GetHeldBytes() == 2*s.GetFileSize() && r.GetRemovedBytes() == s.GetFileSize()
	})
	s.Close()
	n.awaitRetention(n.end64())
}

func TestRetentionFreesAFullDisk(t *testing.T) {
	testmark.LinuxOnly(t)
	t.Parallel()
	n := alone(t, keeps(0))
	n.onTmpfs(4, 0)
	n.start().awaitWritable().fillDisk(60 << 10)
	n.halt()
	refusal := os.WriteFile(filepath.Join(n.cfg.StorePathRootDir, "../rest"), make([]byte, 1<<20), 0o600)
	if !errors.Is(refusal, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", refusal)
	}
	n.cfg.DiskSpaceCleanForciblyRatio = 50
	s := n.start().await("room", func(s *storagev1.StatusResponse) bool {
		return s.GetOpen() && s.GetRetention().GetForcedBytes() >= 2<<20
	})
	if r := n.put(noise(60 << 10)); r.GetStatus() != storagev1.PutStatus_PUT_STATUS_PUT_OK || s.GetDiskFree() > 5<<19 {
		t.Errorf("%v, %d bytes free", r, s.GetDiskFree())
	}
}

func TestReadersAtTheStartOfTheLogMeetNoError(t *testing.T) {
	t.Parallel()
	n := alone(t, keeps(2), func(c *Config) {
		c.MappedFileSizeConsumeQueue, c.CleanResourceInterval, c.FlushIntervalCommitLog = 40, time.Millisecond, time.Millisecond
	})
	n.start().awaitWritable().putLarge(1)
	n.awaitEnd(n.end64())
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		for ctx.Err() == nil {
			at, _, err := n.app.store.SearchOffset("Large", 0, 0)
			r, gerr := n.message().Get(t.Context(), &storagev1.GetRequest{Topic: "Large", QueueOffset: at})
			if err != nil || gerr != nil || r.GetNextQueueOffset() < at {
				t.Errorf("at %d: %v, %v", at, err, gerr)
				return
			}
		}
	})
	n.putLarge(200)
	n.awaitRetention(n.end64())
}

// The log loses files under a scrub, and the queues have not followed yet.
func TestAScrubAndAGetThatRetentionOvertakes(t *testing.T) {
	t.Parallel()
	n := alone(t, func(c *Config) { c.FlushDiskType = syncFlush }).start().awaitWritable()
	n.putLarge(20)
	n.awaitEnd(n.end64())
	repairer, err := n.app.newRepairer()
	testkit.Must(t, err)
	first := 3 * n.app.log.FileSize()
	out, err := repairer.Scrub(t.Context(), check.ScrubOptions{
		OnFinding: func(f check.Finding) error { return errors.New(f.Detail) },
		OnProgress: func(int64, int64) {
			if _, err := n.app.log.DropBefore(first); err != nil {
				t.Error(err)
			}
		},
	})
	if err != nil || out.From != first || out.RecordCount != 8 {
		t.Errorf("%+v, %v", out, err)
	}
	r, err := n.message().Get(t.Context(), &storagev1.GetRequest{Topic: "Large"})
	if err != nil || r.GetStatus() != storagev1.GetStatus_GET_STATUS_OFFSET_TOO_SMALL || r.GetNextQueueOffset() != 12 {
		t.Errorf("%v, %v", r, err)
	}
}

func TestTheKeyIndexFollowsRetention(t *testing.T) {
	t.Parallel()
	n := alone(t, func(c *Config) { c.MessageIndexEnable, c.MaxHashSlotNum, c.MaxIndexNum = "true", 4, 100 })
	n.start().awaitWritable().fill(300)
	n.putLarge(12)
	n.halt()
	count := func() int {
		files, err := os.ReadDir(filepath.Join(n.cfg.StorePathRootDir, "index"))
		testkit.Must(t, err)
		return len(files)
	}
	before := count()
	n.change(keeps(2))
	n.start()
	testkit.Eventually(t, "fewer index files", func() bool { return count() < before })
}

func TestAStartingMasterAwaitsTheClockOfItsStandby(t *testing.T) {
	t.Parallel()
	var c Config
	st := mastership.State{Role: roles[asyncMaster]}
	if c.retentionGroupOf(st, time.Time{}).RoleUnknown {
		t.Error("a single node waits for a second clock")
	}
	c.HA.Peers, c.HA.Standby = []string{"mq-0:10911"}, []string{"dr-0:10911"}
	if !c.retentionGroupOf(st, time.Time{}).RoleUnknown {
		t.Error("the master goes by its own clock before it has asked its standby")
	}
	if st.Writable = true; c.retentionGroupOf(st, time.Time{}).RoleUnknown {
		t.Error("a silent standby stops retention")
	}
}
