package archtest

import (
	"strings"
	"testing"
)

// A sender with a rule of its own would split lite topics.
func TestAllSendersChooseTheHomeOfALiteTopicByOneRule(t *testing.T) {
	for _, name := range []string{
		"services/proxy/internal/route/lite_home.go", "services/tandemctl/internal/operation/lite_place.go",
	} {
		if !strings.Contains(readFile(t, name), "litehome.Choose(") {
			t.Errorf("%s does not call litehome.Choose", name)
		}
	}
}
