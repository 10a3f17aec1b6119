package failover

import (
	"io"
	"log"
	"testing"
	"time"
)

func second(s int64) time.Time { return time.Unix(s, 0) }

func marks(seconds ...int64) *timeline {
	l := &timeline{}
	for _, s := range seconds {
		l.times = append(l.times, second(s))
	}
	return l
}

func TestStepsAreHeldToTheirBounds(t *testing.T) {
	steady, always := marks(5, 10, 15), []span{{second(0), second(20)}}
	apart := []span{{second(0), second(6)}, {second(16), second(20)}}
	for _, tc := range []struct {
		probes, writer, reader *timeline
		quorate                []span
		changes                int
		want                   string
	}{
		{steady, steady, steady, always, 1, ""},
		{steady, steady, steady, always, 2, "changed 2 times"},
		{marks(5, 12, 15), steady, steady, always, 1, "without a master is 7s"},
		{marks(5, 30), steady, steady, always, 1, "without a master is 15s"},
		{marks(5, 30), steady, steady, apart, 1, ""},
		{steady, marks(9, 15), steady, always, 1, "producer is 9s"},
		{steady, steady, marks(), always, 1, "reader is 20s"},
	} {
		tr := &trial{
			outcome: &outcome{}, log: log.New(io.Discard, "", 0), quorate: tc.quorate,
			probes: timeline{times: tc.probes.times}, writers: []*timeline{steady, tc.writer}, reader: tc.reader,
		}
		tr.judge(bounds{changes: 1, pause: replaced}, tc.changes)
		expect(t, &tr.history, tc.want)
	}
}

func TestAConsumerMayRepeatOnlyWhatItSaw(t *testing.T) {
	r := newReader("consumer", nil)
	r.take(0, stand(0, 4))
	if !r.saw(0, stand(0, 4)) || r.saw(0, stand(0, 8)) || r.saw(0, stand(1, 4)) {
		t.Error("only the same message at the same place is a repetition")
	}
}
