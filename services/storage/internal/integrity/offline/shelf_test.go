package offline_test

import (
	"errors"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestAStoreWithADeletedTopicIsSound(t *testing.T) {
	s := newRemade(t)
	testkit.Must(t, errors.Join(s.queues.Tidy(), s.queues.Tidy()))
	if left, err := s.fsys.ReadDir("/s/consumequeue"); err != nil || len(left) > 0 {
		t.Fatalf("left: %v, %v", left, err)
	}
	if found := s.scrub(0, 0); len(found) > 0 {
		t.Errorf("scrub: %+v", found)
	}
	testkit.Must(t, errors.Join(s.queues.Close(), s.log.Close(true)))
	if r, found := inspect(t, s.fsys, "/s"); r.DamageCount > 0 || r.UnitsCompared != 100 || r.UndispatchedRecords > 0 {
		t.Errorf("%+v: %+v", r, found)
	}
	testkit.Must(t, s.fsys.Remove("/s/tandem/shelf"))
	if r, _ := inspect(t, s.fsys, "/s"); r.DamageCount == 0 {
		t.Error("the loss of the shelf is not reported")
	}
}
