package testmark

import (
	"os"
	"testing"
)

// Heavy marks a test that takes seconds. `make test` leaves it out, and `make race` runs it.
func Heavy(t testing.TB) {
	t.Helper()
	skipIfAsked(t, "heavy")
}

// Sequential marks a test whose work one goroutine does, so that the race detector would only make it ten times as
// long. `make race` leaves it out.
func Sequential(t testing.TB) {
	t.Helper()
	skipIfAsked(t, "sequential")
}

func skipIfAsked(t testing.TB, mark string) {
	t.Helper()
	if os.Getenv("TANDEM_TEST_SKIP") == mark {
		t.Skip("TANDEM_TEST_SKIP leaves out the tests that are marked as", mark)
	}
}
