package operation

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/units"
)

// ParseTime reads how long ago a time was, RFC 3339 or the first part of it, or milliseconds since 1970. A time without
// a zone is in UTC. It reports whether the text is one of them.
func ParseTime(text string, now time.Time) (time.Time, bool) {
	if d, err := units.ParseDuration(text); err == nil && d >= 0 {
		return now.Add(-d), true
	}
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && ms >= 0 {
		return time.UnixMilli(ms), true
	}
	layouts := []string{time.RFC3339Nano, "2006-01-02T15:04:05", time.DateTime, "2006-01-02 15:04", time.DateOnly}
	for _, layout := range layouts {
		if t, err := time.Parse(layout, strings.TrimSpace(text)); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// Bits of a permission, as RocketMQ has them.
const (
	PermInherit = 1
	PermWrite   = 2
	PermRead    = 4
)

// ParsePerm reads rw, r, w, -, or a number, and reports whether the text is one of them.
func ParsePerm(text string) (int32, bool) {
	if n, err := strconv.ParseInt(text, 10, 32); err == nil {
		return int32(n), true // the node says which ones there are
	}
	perm := int32(0)
	for _, r := range text {
		switch r {
		case 'r':
			perm |= PermRead
		case 'w':
			perm |= PermWrite
		case 'i':
			perm |= PermInherit
		case '-':
		default:
			return 0, false
		}
	}
	return perm, true
}

// PermText writes a permission as ParsePerm reads it.
func PermText(perm int32) string {
	text := ""
	for _, bit := range []struct {
		bit  int32
		text string
	}{{PermRead, "r"}, {PermWrite, "w"}, {PermInherit, "i"}} {
		if perm&bit.bit != 0 {
			text += bit.text
		}
	}
	return cmp.Or(text, "-")
}
