package archiver

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
)

// Offsets within the second record. No checksum covers its flag.
const inSize, inFlag, inBody = recordSize + 1, recordSize + 19, recordSize + 100

// flip damages a byte of the log, or repairs it.
func (n *node) flip(at int) *node { return n.change(func() { n.data[at] ^= 1 }) }

func TestASegmentTakesADamagedRecordFromItsTail(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(4).start()
		elapse(interval)
		m.flip(inBody).flip(inSize + 2*recordSize).put(perFile)
		elapse(time.Minute)
		m.stop()
		w.restores(m.flip(inBody).flip(inSize+2*recordSize), 0)
		if indexes := w.all(archive.KindIndex); len(indexes) != 1 {
			w.Errorf("the segments are %v", indexes)
		}
	})
}

func TestDamageIsTakenFromAnotherNode(t *testing.T) {
	for name, uploads := range map[string]int{"at once": 1, "when it returns": 2} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				m := w.newMaster().put(perFile)
				slave := m.copy(m.end())
				var answers atomic.Bool
				answers.Store(uploads == 1)
				w.options.ReadFromPeers = func(_ context.Context, from, to int64) [][]byte {
					if !answers.Load() {
						return nil
					}
					return [][]byte{nil, make([]byte, to-from), slices.Clone(slave.data[from:to])}
				}
				m.flip(inBody).start()
				elapse(time.Minute)
				m.well()
				answers.Store(true)
				elapse(maxRepairPause)
				if w.restores(slave, 0); len(w.all(archive.KindIndex)) != uploads {
					w.Errorf("the segments are %v", w.all(archive.KindIndex))
				}
			})
		})
	}
}

func TestARepairReachesTheArchive(t *testing.T) {
	for name, tc := range map[string]struct{ records, at int }{
		"a tail": {4, inBody}, "a segment": {perFile, inSize}, "a byte without a checksum": {perFile, inFlag},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				m := w.newMaster().put(tc.records).flip(tc.at).start()
				elapse(5 * time.Minute)
				m.flip(tc.at).OnLogRepaired(recordSize, 2*recordSize)
				elapse(time.Millisecond)
				w.restores(m, 0)
				m.well()
			})
		})
	}
}

func TestTheNextMasterMendsTheArchiveOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(perFile)
		slave := m.copy(m.end())
		m.flip(inBody).start()
		for range 2 {
			elapse(time.Minute)
			m.stop()
			m = slave.promote().start()
		}
		elapse(time.Minute)
		if w.restores(m, 0); len(w.all(archive.KindIndex)) != 2 {
			w.Errorf("the segments are %v", w.all(archive.KindIndex))
		}
	})
}
