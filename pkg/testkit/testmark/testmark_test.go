package testmark

import (
	"strings"
	"testing"
)

func TestOnlyTheNamedMarkIsSkipped(t *testing.T) {
	marks := map[string]func(testing.TB){"heavy": Heavy, "sequential": Sequential, "linux": LinuxOnly}
	for _, asked := range []string{"", "heavy", "sequential", "heavy,linux"} {
		t.Setenv("TANDEM_TEST_SKIP", asked)
		for name, mark := range marks {
			ran := false
			t.Run(name, func(t *testing.T) {
				mark(t)
				ran = true
			})
			if ran == strings.Contains(asked, name) {
				t.Errorf("with TANDEM_TEST_SKIP=%s, a %s test has run: %v", asked, name, ran)
			}
		}
	}
}
