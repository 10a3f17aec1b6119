package must

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"
)

func TestAFailureEndsTheSteps(t *testing.T) {
	t.Parallel()
	ended, cancel := context.WithCancelCause(t.Context())
	cancel(io.EOF)
	for want, step := range map[string]func(){
		"EOF":         func() { Do(io.EOF) },
		"node 1: EOF": func() { Dof(io.EOF, "node %d", 1) },
		"get: EOF":    func() { In("get", func() { Get(0, io.EOF) }) },
		"fail: EOF":   func() { Fail("fail: %w", io.EOF) },
		"hold: EOF":   func() { Hold(false, "hold: %w", io.EOF) },
		"sleep: EOF":  func() { In("sleep", func() { Sleep(ended, time.Hour) }) },
	} {
		err := Try(func() {
			step()
			t.Errorf("%s: the steps went on", want)
		})
		if !errors.Is(err, io.EOF) || !strings.HasPrefix(err.Error(), want+"\n    at internal/must/must_test.go:") ||
			strings.Count(err.Error(), "\n") != 1 {
			t.Errorf("got %v, want %s and its lines once", err, want)
		}
	}
}

func TestStepsThatHold(t *testing.T) {
	t.Parallel()
	got := 0
	err := Try(func() {
		Do(nil)
		Dof(nil, "nothing")
		Hold(true, "nothing")
		Sleep(t.Context(), 0)
		In("get", func() { got = Get(7, nil) })
	})
	if err != nil || got != 7 {
		t.Errorf("got %d, %v", got, err)
	}
}

func TestOtherPanicsPass(t *testing.T) {
	t.Parallel()
	defer func() {
		if p := recover(); p != "a bug" {
			t.Errorf("recovered %v", p)
		}
	}()
	t.Errorf("Try returned %v", Try(func() { panic("a bug") }))
}
