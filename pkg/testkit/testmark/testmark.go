package testmark

import (
	"os"
	"slices"
	"strings"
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

// LinuxOnly marks a test of something that the portable files do without, such as sendfile or reserved disk space.
// `make test-portable` leaves it out.
func LinuxOnly(t testing.TB) {
	t.Helper()
	skipIfAsked(t, "linux")
}

func skipIfAsked(t testing.TB, mark string) {
	t.Helper()
	if slices.Contains(strings.Split(os.Getenv("TANDEM_TEST_SKIP"), ","), mark) {
		t.Skip("TANDEM_TEST_SKIP leaves out the tests that are marked as", mark)
	}
}
