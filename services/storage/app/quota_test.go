package app

import (
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
)

func TestASlaveIsHeldBackUntilAPutNeedsIt(t *testing.T) {
	t.Parallel()
	for name, need := range map[string]func(g []*node){
		"the other slave stops": func(g []*node) { g[1].halt() },
		"a put asks for both": func(g []*node) {
			g[0].put([]byte("both"), func(r *storagev1.PutRequest) { r.Acks = new(int32(2)) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			spans := &spantest.Recorder{}
			g := group(t, syncMaster, 2, tracedBy(spans), func(c *Config) {
				c.HAFlowControlEnable, c.MaxHATransferByteInSecond, c.HASlaveFallbehindMax = true, 20, 8<<10
			})
			startInSync(g)
			g[2].halt()
			for range 40 {
				g[0].put(make([]byte, 1000))
			}
			has := func(s *storagev1.StatusResponse) int64 { return s.GetWatermarks().GetWrittenOffset() }
			st := g[2].start().await("the first bytes", func(s *storagev1.StatusResponse) bool { return has(s) > 5 })
			if has(st) > 10_000 {
				t.Fatalf("the slave has %d bytes already", has(st))
			}
			need(g)
			spans.AwaitTree(t, "slave connection | @n2\n  catch up | tandem.quota.held_ms=*")
		})
	}
}

func TestAQuotaOfNothingIsRefused(t *testing.T) {
	c := defaultConfig()
	c.HAFlowControlEnable, c.MaxHATransferByteInSecond = true, 0
	if e := errdefs.As(c.Validate()); e == nil || e.Field != "maxHaTransferByteInSecond" {
		t.Errorf("the error is %v", e)
	}
}
