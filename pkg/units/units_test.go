package units

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestSizes(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "512": 512, "010": 10, "+5": 5, " 64 b ": 64, "-1KiB": -1024, "16m": 16 << 20, "16 MB": 16 << 20,
		"2g": 2 << 30, "1kib": 1024, "010K": 10 << 10, "8MB": 8 << 20, "700GB": 700 << 30, "700Gi": 700 << 30,
		"1.5TiB": 3 << 39, ".5Ki": 512, "0.1KiB": 102, "4\u00a0MiB": 4 << 20, "9007199254740993": 1<<53 + 1,
		"9223372036854775807": math.MaxInt64, "-8388608TiB": math.MinInt64,
	} {
		if got, err := ParseSize(text); err != nil || got != want {
			t.Errorf("%q: %d, %v", text, got, err)
		}
	}
	for want, texts := range map[string][]string{
		"is no size": {
			"", "KiB", "1,5GiB", "1,024", "1.024", "1.5B", "1 024", "1.024.000KiB", "1_000", "1e3", "0x10",
			"1/2KiB", "1iB", "1GiB512MiB", "1Gbit", "1\u212a",
		},
		"is too large":     {"9223372036854775808", "8388608TiB", "-8388609TiB"},
		"less than a byte": {"0.0001KiB"},
	} {
		for _, text := range texts {
			if got, err := ParseSize(text); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%q: %d, %v", text, got, err)
			}
		}
	}
}

func TestDurations(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"0": 0, "500ms": 500 * time.Millisecond, "1.5h": 90 * time.Minute, "1h 30m": 90 * time.Minute, "3d": 3 * day,
		"1d12h": 36 * time.Hour, "1 d 12 h": 36 * time.Hour, "1.5d": 36 * time.Hour, "-1d12h": -36 * time.Hour,
		"+1d": day, "1d-1h": 23 * time.Hour, "106751d": 106751 * day, "-2562047h47m16.854775808s": math.MinInt64,
		"1 500ms": 1500 * time.Millisecond,
	} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{
		"", "5", "d", "1,5h", "1,5d", "1d12", "12h1d", "1d1d", "1M", "106752d", "106751d24h", "1 2h", "1 30m",
	} {
		if got, err := ParseDuration(text); err == nil || !strings.Contains(err.Error(), "with its unit") {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

// A whole number with a unit is read exactly, or is refused because it is too large.
func TestWholeSizesAreExact(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	spellings := [][]string{{"", "B", " b"}, {"K", "kb", "KiB"}, {"m", "MB", " MiB"}, {"G", "GB", "gib"}, {"TiB"}}
	for range 20000 {
		n, power := int64(random.Uint64())>>random.IntN(64), random.IntN(len(spellings))
		text := fmt.Sprint(n, spellings[power][random.IntN(len(spellings[power]))])
		want := new(big.Int).Lsh(big.NewInt(n), uint(10*power))
		if got, err := ParseSize(text); (err == nil) != want.IsInt64() || err == nil && got != want.Int64() {
			t.Fatalf("%q: %d, %v", text, got, err)
		}
		if back, err := ParseSize(FormatSize(n << 10)); err != nil || back != n<<10 {
			t.Fatalf("%d is written as %s, and read as %d: %v", n<<10, FormatSize(n<<10), back, err)
		}
	}
}

// What Go reads keeps its meaning, alone and after a number of days.
func TestDurationsExtendThoseOfGo(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	parts := []string{"0", "1", "25", "2562047", ".", ".5", "-", "+", "ns", "µs", "ms", "s", "m", "h", "1h", "30m"}
	for range 50000 {
		text := ""
		for range 1 + random.IntN(5) {
			text += parts[random.IntN(len(parts))]
		}
		want, wantErr := time.ParseDuration(text)
		if got, err := ParseDuration(text); got != want || (err == nil) != (wantErr == nil) {
			t.Fatalf("%q: %v, %v", text, got, err)
		}
		days := random.IntN(1 << 16)
		sum := time.Duration(days)*24*time.Hour + want
		got, err := ParseDuration(fmt.Sprint(days, "d", text))
		if valid := wantErr == nil && sum >= want; valid != (err == nil) || valid && got != sum {
			t.Fatalf("%dd%s: %v, %v", days, text, got, err)
		}
	}
}
