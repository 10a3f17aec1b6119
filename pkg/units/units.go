package units

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

// size matches a whole number of bytes, or a decimal number with the letter of its unit. It takes no comma, which may
// separate decimals or thousands.
var size = regexp.MustCompile(`^(?:([-+]?\d+)[\s\pZ]*B?|([-+]?\d*\.?\d+)[\s\pZ]*([KMGTP])I?B?)$`)

// ParseSize reads a number of bytes, such as 512, 8MB, 700Gi or 1.5TiB. Each unit is a power of 1024, however it is
// spelt. A part of a byte is dropped.
func ParseSize(text string) (int64, error) {
	m := size.FindStringSubmatch(strings.ToUpper(strings.TrimSpace(text)))
	if m == nil {
		return 0, fmt.Errorf("%q is no size: write bytes or a unit, such as 512, 32KiB, 4MiB, 1.5GiB", text)
	}
	exact, ok := new(big.Rat).SetString(m[1] + m[2])
	if !ok {
		return 0, fmt.Errorf("%q has too many digits", text)
	}
	n := new(big.Int).Lsh(exact.Num(), 10*uint(strings.Index("BKMGTP", m[3])))
	switch n.Quo(n, exact.Denom()); {
	case !n.IsInt64():
		return 0, fmt.Errorf("%q is too large", text)
	case n.Sign() != exact.Sign(): // 0 often means that there is no limit
		return 0, fmt.Errorf("%q is less than a byte", text)
	}
	return n.Int64(), nil
}

// FormatSize writes a size exactly, in the largest unit up to TiB that divides it.
func FormatSize(n int64) string {
	unit := ""
	for _, larger := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if n == 0 || n%1024 != 0 {
			break
		}
		n, unit = n/1024, larger
	}
	return fmt.Sprint(n, unit)
}

var errDuration = errors.New("write a time with its unit, such as 500ms, 3s, 5m, 2h or 1d")

// withDays matches the sign, the days and the rest of a duration.
var withDays = regexp.MustCompile(`^([-+]?)([\d.]+)d(.*)$`)

// twoNumbers matches a number without its unit before another one, as in "1 30m". In "1 500ms" the space only groups
// the digits.
var twoNumbers = regexp.MustCompile(`\d +(\d{1,2}|\d{4,})\D`)

// ParseDuration reads what time.ParseDuration does, with days of 24 hours in front and with spaces, such as 1d 12h.
// Its error says what to write.
func ParseDuration(text string) (time.Duration, error) {
	sign, days, rest := "", "0", strings.ReplaceAll(text, " ", "")
	if m := withDays.FindStringSubmatch(rest); m != nil {
		sign, days, rest = m[1], m[2], m[3]
		if rest == "" {
			rest = "0"
		}
	}
	hourPerDay, daysErr := time.ParseDuration(sign + days + "h")
	more, restErr := time.ParseDuration(sign + rest)
	sum := big.NewInt(int64(hourPerDay))
	sum.Mul(sum, big.NewInt(24)).Add(sum, big.NewInt(int64(more)))
	if daysErr != nil || restErr != nil || !sum.IsInt64() || twoNumbers.MatchString(text) {
		return 0, errDuration
	}
	return time.Duration(sum.Int64()), nil
}
