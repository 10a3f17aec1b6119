//go:build unix

package replica

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/tcplink"
	"github.com/tandemlog/tandem/services/ledger/ledgertest"
)

func TestAReplicaDownloadsOnlyWhatItNeedsAndEachByteOnce(t *testing.T) {
	t.Parallel()
	const snapshot, commands, rest = 6 << 20, 3 << 20, 256 << 10
	client := ledgertest.Start(t)
	link, err := tcplink.Listen("127.0.0.1:0", client.Addresses()...)
	testkit.Must(t, err)
	go link.Run()
	t.Cleanup(link.Close)
	distant, err := ledger.Dial(ledger.Options{Addresses: []string{link.Addr()}, FixedAddresses: true})
	testkit.Must(t, err)
	t.Cleanup(func() { distant.Close() })

	near, far := start(t, client, Options{}, padded(snapshot)), start(t, distant, Options{})
	far.state(0)
	testkit.Must(t, near.Snapshot(t.Context()))
	_, err = near.Submit(t.Context(), "", make([]byte, commands))
	testkit.Must(t, err)
	far.state(1)
	following := link.Delivered(tcplink.Down).Load()
	start(t, distant, Options{}).state(1)
	starting := link.Delivered(tcplink.Down).Load() - following
	if following > commands+rest || starting > snapshot+commands+rest {
		t.Errorf("a running replica has received %d bytes, and a new one %d", following, starting)
	}
}
