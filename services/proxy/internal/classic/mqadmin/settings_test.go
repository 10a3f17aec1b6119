package mqadmin

import (
	"strings"
	"testing"
)

func FuzzParsePermission(f *testing.F) {
	for text, want := range map[string]int32{
		"brokerPermission=4\n": 4, "#c\r\n brokerPermission = 0 \r\n": 0, "brokerPermission=7": 7,
		"": -1, "brokerPermission=8": -1, "brokerPermission=-2": -1, "brokerPermission=4\nflushDiskType=SYNC_FLUSH": -1,
	} {
		if got, err := parsePermission(text); (err != nil) != (want < 0) || err == nil && got != want {
			f.Errorf("%q gives %d, %v", text, got, err)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if perm, err := parsePermission(text); err == nil && (perm < 0 || perm > 7 || !strings.Contains(text, itoa(perm))) {
			t.Errorf("%q gives %d", text, perm)
		}
	})
}
