package cli

import (
	"io"
	"slices"
	"strings"
	"testing"
)

func TestAByteOrderMarkIsNoPartOfABody(t *testing.T) {
	text := []string{"a", "ü"}
	for input, want := range map[string][]string{
		"\xEF\xBB\xBFa\r\nü\r\n":                  text,
		"\xFF\xFEa\x00\r\x00\n\x00\xFC\x00\n\x00": text,
		"\xFE\xFF\x00a\x00\n\x00\xFC":             text,
		"\xFF\x00\x80\n\xEF\xBB\xBFb":             {"\xFF\x00\x80", "\xEF\xBB\xBFb"},
		"\xEF":                                    {"\xEF"},
		"\xEF\xBB\xBF":                            nil,
	} {
		var got []string
		var failed error
		for line := range lines(io.NopCloser(strings.NewReader(input)), &failed) {
			got = append(got, string(line))
		}
		if !slices.Equal(got, want) || failed != nil {
			t.Errorf("%q gives %q and %v, want %q", input, got, failed, want)
		}
	}
}
