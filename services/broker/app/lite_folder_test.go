package app

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// In the folder, RocketMQ's group "members" has read two of the four messages of each of the lite topics a and b.
func TestAFolderWithLiteTopicsMovesInAndBack(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	root, addr := testkit.Folder(t, "lite-topics"), freeNodes(t, 1)[0]
	queueFile := filepath.Join(root, "consumequeue", "%LMQ%$chat$a", "0", "00000000000000000000")
	units := need(os.ReadFile(queueFile))(t)
	broker := start(t, t.TempDir(), "-set", "storePathRootDir="+root, "-set", "storage.listen="+addr,
		"-set", "storage.mappedFileSizeCommitLog=0", "-set", "storage.maxMessageSize=2KiB").ready()
	tables := spawn.Loopback(int(netip.MustParseAddrPort(addr).Port()) + toConfigSync)
	c := need(coordinator.Dial(coordinator.Options{
		Storage: client.Options{Addresses: []string{addr}}, Config: config.Options{Addresses: []string{tables}},
	}))(t)
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()

	need(c.SyncLite(ctx, &coordinator.LiteChange{Group: "members", Topic: "chat", ClientId: "c", Add: []string{"a"}}))(t)
	batch := need(c.Receive(ctx, coordinator.Request{
		Group: "members", Topic: "chat", ClientID: "c", Lite: true, Wait: 30 * time.Second,
	}))(t)
	batch.Done(len(batch.Messages))
	var got, handles []string
	for _, m := range batch.Messages {
		got = append(got, fmt.Sprintf("%s at %d", m.GetMessage().GetBody(), m.GetQueueOffset()))
		handles = append(handles, m.Handle)
	}
	if want := []string{"a2 at 2", "a3 at 3"}; !slices.Equal(got, want) {
		t.Fatalf("the member gets %q, want %q", got, want)
	}
	err := errors.Join(c.Ack(ctx, "members", "chat", handles...)...)
	if err = errors.Join(err, servicetest.End(t, broker.cmd, syscall.SIGTERM)); err != nil {
		t.Fatal(err)
	}

	offsets := need(os.ReadFile(filepath.Join(root, "config", "lmqConsumerOffset.json")))(t)
	for _, want := range []string{
		`"%LMQ%$chat$a@members":{0:4}`, `"%LMQ%$chat$b@members":{0:2}`, `"chat@audit":{0:8,1:0}`,
	} {
		if !strings.Contains(strings.Join(strings.Fields(string(offsets)), ""), want) {
			t.Errorf("RocketMQ would not find %s in %s", want, offsets)
		}
	}
	if !bytes.Equal(need(os.ReadFile(queueFile))(t), units) {
		t.Error("the queue of the lite topic differs from what RocketMQ has written")
	}
}
