package restore

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// verifies checks that verify finds a problem with a text, or none if the text is empty.
func (m *master) verifies(want string) {
	m.t.Helper()
	all, err := Verify(m.t.Context(), Source{Bucket: m.bucket}, func(_, _ int64) {})
	testkit.Must(m.t, err)
	got := errors.Join(all[0].Problems...)
	if (got == nil) != (want == "") || got != nil && !strings.Contains(got.Error(), want) {
		m.t.Errorf("verify says %v, want %q", got, want)
	}
}

// withOldSegment returns an archive whose first segment no point needs. Its topics are noted as kept for ever.
func withOldSegment(t *testing.T, notes object.Notes) *master {
	m := newMaster(t, buckettest.New(), "a", 1)
	_, err := m.archive.WriteSegment(t.Context(), m.name(archive.KindIndex, 0, 4), bytes.NewReader(m.log),
		func(string) int64 { return archive.End }, new(object.Buffers))
	testkit.Must(t, err)
	m.notes = notes
	m.tail(4, 8)
	m.point(4, 8)
	return m
}

func TestVerifyTellsALossFromAnExpiry(t *testing.T) {
	m := withOldSegment(t, object.Notes{OffsetsTime: 1})
	var expired archive.Expired
	record := func(time int) {
		n := archive.Name{Kind: archive.KindExpired, Epoch: m.epoch, Time: int64(time)}
		m.write(n, object.EncodeExpired(expired))
	}
	m.verifies("")
	harms["missing"](m, m.key(archive.KindPack, 4))
	m.verifies("a pack is missing")
	expired.Topics = map[int64]map[string]int64{0: {"T": 40, "U": 39}}
	record(1)
	m.verifies("a pack is missing")
	expired.Topics[0]["U"] = 40
	record(2)
	m.verifies("")

	harms["missing"](m, m.key(archive.KindIndex, 4))
	m.verifies("older messages are missing")
	expired.AddDeleted([]archive.Name{m.name(archive.KindIndex, 0, 4)})
	record(3)
	m.verifies("")

	m.notes.Previous = 50
	m.point(4, 6)
	m.verifies("a point is missing")
	expired.AddDeleted([]archive.Name{m.name(archive.KindPoint, 4, 5)})
	record(4)
	m.verifies("")
}

func TestTailsDoNotHideALostSegment(t *testing.T) {
	m := newMaster(t, buckettest.New(), "a", 1)
	m.notes.OffsetsTime = 1
	m.tail(0, 4)
	m.tail(4, 8)
	m.point(0, 4)
	m.point(4, 8)
	m.verifies(errLostSegments.Msg) // No later segment is needed to show the loss.
	m.segment(0, 4)
	m.segment(4, 8)
	m.verifies("")
	harms["missing"](m, m.key(archive.KindIndex, 4))
	m.verifies(errLostSegments.Msg)
	m.write(m.name(archive.KindGap, 0, 4), nil)
	m.verifies("")
}

func TestVerifyAcceptsAPackThatIsGivenUp(t *testing.T) {
	for name, harm := range harms {
		t.Run(name, func(t *testing.T) {
			m := usual(t)
			harm(m, m.key(archive.KindPack, 4))
			m.verifies("pack/")
			fitting, other := m.name(archive.KindGap, 0, 4), m.name(archive.KindGap, 0, 4)
			if name == "missing" {
				other.Range = archive.BlockGap(0)
			} else {
				fitting.Range = archive.BlockGap(0)
			}
			m.write(other, nil)
			m.verifies("pack/")
			m.write(fitting, nil)
			m.verifies("")
			harm(m, m.key(archive.KindPack, 8))
			m.verifies("pack/")
		})
	}
}

func TestVerifyJudgesRelease5ByItsIndexes(t *testing.T) {
	m := withOldSegment(t, object.Notes{})
	harms["missing"](m, m.key(archive.KindPack, 4))
	m.verifies("a pack is missing")
	harms["missing"](m, m.key(archive.KindIndex, 4))
	m.verifies("")
}

func TestADeletedParentIsALossOnlyWithinTheRetention(t *testing.T) {
	for keep, want := range map[int64]string{1: "", archive.End: errLostParent.Msg} {
		m := withOldSegment(t, object.Notes{Keep: keep})
		m.write(m.name(archive.KindParents, 0, 0), parents.Encode([]parents.Parent{{
			Log: remote.Log{Cluster: "c", Broker: "a", ID: 7}, Range: archive.Range{To: offsetOf(4)}, Time: 40,
			History: epochs.History{{Epoch: 1, ID: 7}},
		}}))
		m.verifies(want)
	}
}

func TestARecordThatWasDamagedBeforeItsUpload(t *testing.T) {
	for damaged := range 4 { // The last one lies before the filler of its file.
		m := newMaster(t, buckettest.New(), "a", 1)
		magic := &m.log[offsetOf(damaged)+5]
		*magic ^= 1
		m.segment(0, 4)
		m.point(0, 4)
		m.verifies(ErrLogDamaged.Msg)
		o := m.options(memfs.New(), 0)
		m.fails(o, ErrLogDamaged, 0)
		o.AllowDamage = true
		if r := m.restores(o, 0, 4, 4); r.Damaged != 1 {
			t.Errorf("the restore reports %d damaged ranges", r.Damaged)
		}

		*magic ^= 1
		m.tail(0, 2)
		m.tail(2, 4)
		m.restores(m.options(memfs.New(), 0), 0, 4, 4)
		m.verifies(ErrLogDamaged.Msg) // The tails will expire.
		m.segment(0, 4)
		m.verifies("")
	}
}

func TestTwoHistoriesDemandAChoice(t *testing.T) {
	for _, number := range []int64{2, epochs.GenerationFloor(1) + 1} {
		m := usual(t)
		m.announce(epochs.History{m.epoch.EntryAt(0), {Epoch: number, ID: 9, Start: offsetOf(6)}})
		m.tail(6, 7)
		m.point(0, 7)
		o := m.options(memfs.New(), 0)
		m.fails(o, archive.ErrAmbiguous, 0)
		all, err := List(t.Context(), o.Source)
		if err != nil || len(all) != 2 || all[0].End != offsetOf(7) || all[1].End != offsetOf(14) || !all[1].NeedsEpoch {
			t.Errorf("the list is %+v, %v", all, err)
		}
		o.Epoch = 1
		m.restores(o, 4, 14, 12)

		choose := func(epoch uint64, want ...string) {
			got, err := Choose(t.Context(), Source{Bucket: m.bucket, Epoch: epoch})
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("the choice of %d dismisses %v, %v", epoch, got, err)
			}
			m.verifies("")
		}
		choose(1, "0000000000000009")
		choose(1)
		m.restores(m.options(memfs.New(), 0), 4, 14, 12)
		choose(9, "0000000000000001")
		m.restores(m.options(memfs.New(), 0), 0, 7, 7)
		if _, err := Choose(t.Context(), Source{Bucket: m.bucket, Epoch: 5}); !errors.Is(err, archive.ErrNoEpoch) {
			t.Errorf("the choice of an unknown epoch: %v", err)
		}
	}
}

func TestVerifyLooksForAParentAtItsOwnAddress(t *testing.T) {
	m, other := withOldSegment(t, object.Notes{Keep: archive.End}), buckettest.New()
	m.write(m.name(archive.KindParents, 0, 0), parents.Encode([]parents.Parent{{
		URL: "/old", Log: remote.Log{Cluster: "c", Broker: "a", ID: 7}, Range: archive.Range{To: offsetOf(4)},
		History: epochs.History{{Epoch: 1, ID: 7}}, GivenUp: []archive.Range{{To: 1}},
	}}))
	source := Source{Bucket: m.bucket, OpenOther: func(string) (bucket.Bucket, error) { return other, nil }}
	verifies := func(want error, others ...string) {
		t.Helper()
		all, err := Verify(t.Context(), source, func(_, _ int64) {})
		testkit.Must(t, err)
		if !errors.Is(errors.Join(all[0].Problems...), want) || !slices.Equal(all[0].OtherArchives, others) {
			t.Errorf("verify says %+v, want %v and %v", all[0], want, others)
		}
	}
	verifies(errLostParent)
	newMaster(t, other, "a", 7)
	verifies(nil, "/old")
	other.Set(buckettest.Failing)
	verifies(parents.ErrFails)
}
