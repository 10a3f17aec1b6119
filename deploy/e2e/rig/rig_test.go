package rig

import (
	"context"
	"io"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
)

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

func TestOutcomesBecomePromises(t *testing.T) {
	t.Parallel()
	p := &Puts{Topic: "T", Queues: 2}
	for _, tc := range []struct {
		result *client.Result
		err    error
		want   judge.Put
	}{
		{
			&client.Result{Status: client.StatusOK, Offset: 7, QueueId: 1, QueueOffset: 3}, nil,
			judge.Put{Promise: judge.MustBeStored, Offset: 7, QueueOffset: 3, Queue: 1, What: "PUT_OK"},
		},
		{&client.Result{Status: client.StatusFlushSlaveTimeout}, nil, judge.Put{What: "FLUSH_SLAVE_TIMEOUT"}},
		{nil, client.ErrOutcomeUnknown, judge.Put{What: "unknown: " + client.ErrOutcomeUnknown.Error()}},
		{nil, io.EOF, judge.Put{Promise: judge.NotStored, What: "not stored: EOF"}},
	} {
		n, _ := p.Next()
		if ok := p.Note(n, tc.result, tc.err); p.All[n] != tc.want || ok != (tc.want.Promise == judge.MustBeStored) {
			t.Errorf("got %+v, %t, want %+v", p.All[n], ok, tc.want)
		}
	}
	want := map[string]int{"PUT_OK": 1, "FLUSH_SLAVE_TIMEOUT": 1, Unknown: 1, NotStored: 1}
	if got := p.TakeStatuses(); !maps.Equal(got, want) || len(p.TakeStatuses()) > 0 || p.Count(judge.MayBeStored) != 2 {
		t.Errorf("statuses %v, and %d that may be stored", got, p.Count(judge.MayBeStored))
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

func TestEachAlternativeMustMatchAScene(t *testing.T) {
	t.Parallel()
	for pattern, want := range map[string]bool{
		"Kill/broker":                 true,
		"(?i)^Testkill$|Pause//(3|5)": true,
		"Kill|Freeze":                 false,
		"Kill|Pause//3":               false,
		"Kill/broker/3/more":          false,
	} {
		if err := checkSelection(pattern, []string{"TestKill/broker/3", "TestPause/broker/5"}); (err == nil) != want {
			t.Errorf("%s: got %v", pattern, err)
		}
	}
}
