package core

import (
	"bytes"
	"compress/zlib"
	"log/slog"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
)

func TestALateReadAtAnotherBrokerGroupLeavesAReceiveItsClaim(t *testing.T) {
	answers, full := overload.NewAnswers(64<<20, new(overload.Limits), slog.Default()), new(overload.Source)
	other := answers.NewShare(nil, 0).Reserve()
	other.Ensure(full, 8<<20)
	share, woken := answers.NewShare(nil, 0), false
	r := &receive{memory: &receiveMemory{share: share, claimed: share.Reserve()}}
	r.memory.await(&lack{full, 4 << 20}, func() { woken = true })

	late := &batchMemory{receive: r, source: new(overload.Source)}
	late.Widen(0, 1<<20)
	late.Release()
	early := woken
	if other.Release(); early || !woken || !r.memory.isGranted() {
		t.Errorf("the receive was woken before there was room: %t, and afterwards: %t", early, woken)
	}
	if r.memory.releaseClaimed(); answers.Used() != 0 {
		t.Errorf("%d bytes stay reserved", answers.Used())
	}
}

func TestASmallBodyIsDecompressedWhileLargeOnesHaveAllTurns(t *testing.T) {
	var body bytes.Buffer
	w := zlib.NewWriter(&body)
	w.Write(make([]byte, 8<<10))
	w.Close()
	stored := &storagev1.StoredMessage{Message: &storagev1.Message{Body: body.Bytes(), SysFlag: record.SysFlagCompressed}}
	withoutTurns := &Core{decompressions: make(chan struct{})}
	if plain := withoutTurns.decompress(coordinator.Delivery{StoredMessage: stored}); len(plain) != 8<<10 {
		t.Errorf("the body has %d bytes", len(plain))
	}
}
