package harness

import (
	"context"
	"io"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
)

// sound is three messages in two queues: 0 and 2 acknowledged, 1 unknown and there; 3 unknown, 4 refused, both gone.
func sound() (Image, []Put) {
	return Image{{{0, 100}, {2, 300}}, {{1, 200}}}, []Put{
		{Fate: Stored, Offset: 100},
		{Fate: Maybe, What: Unknown},
		{Fate: Stored, Offset: 300, QueueOffset: 1},
		{Fate: Maybe, What: Unknown},
		{Fate: Absent, What: NotStored},
	}
}

func TestPuts(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		change func(Image, []Put) Image
		want   string
	}{
		{"sound", func(i Image, _ []Put) Image { return i }, ""},
		{"lost", func(i Image, _ []Put) Image { i[0] = i[0][:1]; return i }, "message 2 was acknowledged at offset 300, queue 0, queue offset 1 and is not there"},
		{"moved", func(i Image, _ []Put) Image { i[0][1].Offset = 301; return i }, "stands at 301"},
		{"other place in the queue", func(i Image, p []Put) Image { p[2].QueueOffset = 2; return i }, "message 2 was acknowledged"},
		{"other queue", func(i Image, p []Put) Image { p[0].Queue = 1; return i }, "message 0 was acknowledged"},
		{"twice", func(i Image, _ []Put) Image { i[1] = append(i[1], Record{1, 400}); return i }, "message 1 (unknown) stands twice"},
		{"refused and there", func(i Image, _ []Put) Image { i[1] = append(i[1], Record{4, 400}); return i }, "message 4 (not stored) stands at"},
		{"never sent", func(i Image, _ []Put) Image { i[1] = append(i[1], Record{5, 400}); return i }, "no client sent"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			img, puts := sound()
			bad, maybes := (&Puts{All: puts}).Check("n1", tc.change(img, puts))
			if got := strings.Join(bad, "\n"); tc.want == "" && got != "" || !strings.Contains(got, tc.want) {
				t.Errorf("got %q, want %q", got, tc.want)
			}
			if tc.want == "" && maybes != 1 {
				t.Errorf("%d without PUT_OK, 1 is there", maybes)
			}
		})
	}
}

func TestBodies(t *testing.T) {
	t.Parallel()
	m := &client.StoredMessage{Message: &client.Message{Body: Body(123456)}}
	if n, err := Number(m); n != 123456 || err != nil {
		t.Errorf("%d, %v", n, err)
	}
	m.Message.Body[20]++
	if _, err := Number(m); err == nil {
		t.Error("another body passed")
	}
}

func TestOutcomesBecomeFates(t *testing.T) {
	t.Parallel()
	p := &Puts{Topic: "T", Queues: 2}
	for _, tc := range []struct {
		result *client.Result
		err    error
		want   Put
	}{
		{&client.Result{Status: client.StatusOK, Offset: 7, QueueId: 1, QueueOffset: 3}, nil, Put{Stored, 7, 3, 1, "PUT_OK"}},
		{&client.Result{Status: client.StatusFlushSlaveTimeout}, nil, Put{What: "FLUSH_SLAVE_TIMEOUT"}},
		{nil, client.ErrOutcomeUnknown, Put{What: "unknown: " + client.ErrOutcomeUnknown.Error()}},
		{nil, io.EOF, Put{Fate: Absent, What: "not stored: EOF"}},
	} {
		n, _ := p.Next()
		if ok := p.Note(n, tc.result, tc.err); p.All[n] != tc.want || ok != (tc.want.Fate == Stored) {
			t.Errorf("got %+v, %t, want %+v", p.All[n], ok, tc.want)
		}
	}
	want := map[string]int{"PUT_OK": 1, "FLUSH_SLAVE_TIMEOUT": 1, Unknown: 1, NotStored: 1}
	if got := p.TakeStatuses(); !maps.Equal(got, want) || len(p.TakeStatuses()) > 0 || p.Count(Maybe) != 2 {
		t.Errorf("statuses %v, and %d that may be stored", got, p.Count(Maybe))
	}
}

// trimmed is a node with one queue of three messages, of which retention has removed the first.
type trimmed struct{ storagev1.MessageServiceClient }

func (trimmed) Get(context.Context, *client.GetRequest, ...grpc.CallOption) (*client.GetResponse, error) {
	return &client.GetResponse{MinQueueOffset: 1, MaxQueueOffset: 3}, nil
}

func TestAQueueWithoutItsFirstMessageFailsTheRead(t *testing.T) {
	t.Parallel()
	p := &Puts{}
	err := must.Try(func() { p.Read(t.Context(), trimmed{}, 1) })
	if err == nil || !strings.Contains(err.Error(), "has nothing at 0") {
		t.Errorf("got %v", err)
	}
}

func TestStopWaitsForCallsAndCancelEndsThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for want, end := range map[int]func(*Load){2: (*Load).Cancel, 3: (*Load).Stop} {
			var load Load
			var answers Meter
			load.Repeat(t.Context(), time.Second, func(ctx context.Context) {
				if backoff.Sleep(ctx, 9*time.Second) {
					answers.Mark()
				}
			})
			backoff.Sleep(t.Context(), 25*time.Second)
			end(&load)
			if got := answers.Progress(); got.Events != want || got.Pause != 10*time.Second {
				t.Errorf("got %+v, want %d events", got, want)
			}
			backoff.Sleep(t.Context(), time.Minute)
			if got := answers.Reset(); got.Pause < time.Minute || answers.Progress() != (Progress{}) {
				t.Errorf("got %+v, and then %+v", got, answers.Progress())
			}
		}
	})
}

func TestAMissedGoalIsAnError(t *testing.T) {
	t.Parallel()
	var r Report
	r.Within("in time", time.Second, time.Second)
	r.None("lost", nil)
	if err := r.print(io.Discard); err != nil {
		t.Error(err)
	}
	r.Within("late", time.Second+1, time.Second)
	r.None("lost", []string{"one"})
	if err := r.print(io.Discard); err == nil || err.Error() != "goals missed: 2" {
		t.Errorf("got %v", err)
	}
}
