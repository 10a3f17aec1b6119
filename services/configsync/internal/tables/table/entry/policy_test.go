package entry

import (
	"strings"
	"testing"
)

func TestRetryPolicyMustBeReadable(t *testing.T) {
	for policy, want := range map[string]string{
		`{}`: "",
		`{"exponentialRetryPolicy":{"initial":5000,"multiplier":2},"type":"EXPONENTIAL"}`: "",
		`{"customizedRetryPolicy":{"next":[1000]},"later":{1:2},"type":"CUSTOMIZED"}`:     "",
		`{"type":"linear"}`:                         `unknown type "linear"`,
		`{"type":"exponential"}`:                    `unknown type "exponential"`,
		`{"customizedRetryPolicy":{"next":["1s"]}}`: "wrong kind",
	} {
		g := &GroupConfig{Name: "G", ConsumeTimeoutMinutes: 1, RetryPolicy: policy}
		for _, err := range []error{g.Validate(), ValidateImported("G", g)} {
			if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", policy, err, want)
			}
		}
	}
}
