package filter

import (
	"strings"
	"testing"
)

func TestAStorageGetsOnlyTheTagsThatItReadsAsRocketMQDoes(t *testing.T) {
	for expression, want := range map[string]bool{
		"": true, "*": true, " a || b\t": true, strings.Repeat("a", 4096): true,
		strings.Repeat("a", 4097): false, "|| ||": false, "a\u00a0": false, "a\x01": false, "\xff": false,
	} {
		if StorageTakesTags(expression) != want {
			t.Errorf("%.32q: want %t", expression, want)
		}
	}
}
