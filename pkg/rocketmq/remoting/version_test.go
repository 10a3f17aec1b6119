package remoting

import "testing"

func TestVersionName(t *testing.T) {
	for ordinal, want := range map[int32]string{
		0: "0", 252: "252", 273: "4.3.0", 317: "4.5.2", Version: "4.9.7", 412: "5.0.0", 413: "5.0.0", 479: "5.3.3",
	} {
		if got := VersionName(ordinal); got != want {
			t.Errorf("%d: got %s, want %s", ordinal, got, want)
		}
	}
}
