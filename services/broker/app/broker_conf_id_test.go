package app

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/vfs"
)

func TestAnElectedGroupKeepsTheIDsThatItsFoldersHave(t *testing.T) {
	const empty = -1
	for _, tc := range []struct {
		place, inFile, saved, want int64
		warned                     bool
	}{
		{0, 0, 0, 0, false}, // the first four are nodes of version 0.4.0
		{1, 2, 2, 2, true},
		{2, 1, 1, 1, true},
		{2, 2, 2, 2, false},
		{0, 1, empty, 0, false}, // all files have the same id
		{2, 1, empty, 2, false},
		{2, 1, 2, 2, false},
		{2, 0, 2, 2, false},
		{2, 0, 0, 2, false}, // the first node's folder, which the start refuses
	} {
		t.Run(fmt.Sprint(tc), func(t *testing.T) {
			dir := t.TempDir()
			if tc.saved != empty {
				if err := (nodeID{vfs.OS(), dir, tc.saved}).save(); err != nil {
					t.Fatal(err)
				}
			}
			text := threePeers + threeNodes + fmt.Sprintf("brokerId=%d\nstorePathRootDir=%s", tc.inFile, dir)
			l := load(t, "broker.conf", text, fmt.Sprint("node=", tc.place))
			l.has(t, fmt.Sprint("storage.brokerId=", tc.want), fmt.Sprint("configsync.brokerId=", tc.want),
				"storage.ha.failover=true")
			if strings.Contains(l.notes, fmt.Sprint("write storage.brokerId=", tc.want)) != tc.warned {
				t.Errorf("the notes are:\n%s", l.notes)
			}
		})
	}
}

func TestAModeThatIsTurnedOffBesideItsKeysIsReported(t *testing.T) {
	for text, want := range map[string]string{
		threePeers + "enableDLegerCommitLog=false":  "if the group ran in DLedger mode, and else remove dLegerPeers",
		controller + "enableControllerMode=false":   "if the group ran in controller mode, and else remove controllerAddr",
		"dLegerPeers=\nenableDLegerCommitLog=false": "", // as RocketMQ prints its defaults
	} {
		l := load(t, "broker.conf", threeNodes+"brokerRole=ASYNC_MASTER\n"+text)
		l.has(t, "storage.ha.masterRole=ASYNC_MASTER", "storage.ha.failover=false")
		if !strings.Contains(l.notes, want) || strings.Contains(l.notes, "without failover") != (want != "") {
			t.Errorf("%s\nhas the notes:\n%s", text, l.notes)
		}
	}
}
