package restore

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// continued is the usual archive, in which the epoch with the id 9 has later gone on from a record.
func continued(t *testing.T, number int64, from int) *master {
	m := usual(t)
	m.began = 145
	m.announce(epochs.History{m.epoch.EntryAt(0), {Epoch: number, ID: 9, Start: offsetOf(from)}})
	m.tail(from, 15)
	m.point(4, 15)
	return m
}

func TestAnEarlierEpochOfAHistoryIsNoChoice(t *testing.T) {
	const last = "0000000000000009"
	m := continued(t, 2, 13)
	o := m.options(memfs.New(), 0)
	o.Epoch = 1
	_, err := Choose(t.Context(), o.Source)
	if !errors.Is(err, archive.ErrAmbiguous) || !strings.Contains(err.Error(), last) {
		t.Errorf("the choice returns %v", err)
	}
	m.restores(m.options(memfs.New(), 0), 4, 15, 15)
	if r := m.restores(o, 4, 14, 12); !slices.Equal(r.LaterEpochs, []string{last}) {
		t.Errorf("the later epochs are %v", r.LaterEpochs)
	}
}

func TestAnAbandonedBranchIsNamed(t *testing.T) {
	promoted := epochs.GenerationFloor(1) + 1
	forced, switched, failedOver := continued(t, promoted, 12), continued(t, promoted, 14), continued(t, 2, 12)
	for m, want := range map[*master][]string{forced: {"0000000000000001"}, switched: nil, failedOver: nil} {
		all, err := List(t.Context(), Source{Bucket: m.bucket})
		if err != nil || len(all) != 1 || !slices.Equal(all[0].AbandonedEpochs, want) {
			t.Errorf("the list is %+v, %v; want the abandoned epochs %v", all, err, want)
		}
		m.restores(m.options(memfs.New(), 120), 4, 12, 12)
		m.restores(m.options(memfs.New(), 150), 4, 15, 15)
		o := m.options(memfs.New(), 135)
		if m == forced {
			m.fails(o, archive.ErrAmbiguous, 0)
			o.Epoch = 1
		}
		m.restores(o, 4, 13, 12)
	}
}
