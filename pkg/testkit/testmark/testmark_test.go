package testmark

import "testing"

func TestOnlyTheNamedMarkIsSkipped(t *testing.T) {
	for _, asked := range []string{"", "heavy", "sequential"} {
		t.Setenv("TANDEM_TEST_SKIP", asked)
		for name, mark := range map[string]func(testing.TB){"heavy": Heavy, "sequential": Sequential} {
			ran := false
			t.Run(name, func(t *testing.T) {
				mark(t)
				ran = true
			})
			if ran == (name == asked) {
				t.Errorf("with TANDEM_TEST_SKIP=%s, a %s test has run: %v", asked, name, ran)
			}
		}
	}
}
