package testkit

import (
	"errors"
	"testing"
	"time"
)

// Must ends the test if err is not nil.
func Must(t testing.TB, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}

// WantError ends the test unless err is or wraps want.
func WantError(t testing.TB, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

// Eventually calls ok until it returns true, and ends the test if that takes longer than Patience.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	tick := time.Tick(5 * time.Millisecond)
	for end := time.Now().Add(Patience); !ok(); <-tick {
		if time.Now().After(end) {
			t.Fatalf("waited in vain for %s", what)
		}
	}
}
