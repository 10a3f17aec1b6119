package operation

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// ParseDuration reads what time.ParseDuration does, and days.
func ParseDuration(text string) (time.Duration, error) {
	text = strings.ReplaceAll(text, " ", "")
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	if days, rest, ok := strings.Cut(text, "d"); ok {
		n, err := strconv.ParseUint(days, 10, 16)
		more := time.Duration(0)
		if err == nil && rest != "" {
			more, err = time.ParseDuration(rest)
		}
		if err == nil {
			return time.Duration(n)*24*time.Hour + more, nil
		}
	}
	return 0, errors.New("write a time with its unit, such as 500ms, 3s, 5m, 2h or 1d")
}

// ParseTime reads how long ago a time was, RFC 3339 or the first part of it, or milliseconds since 1970. A time without
// a zone is in UTC. It reports whether the text is one of them.
func ParseTime(text string, now time.Time) (time.Time, bool) {
	if d, err := ParseDuration(text); err == nil && d >= 0 {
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

// ResetTo sets the target of a reset: first or earliest, next or latest, or a queue offset. It reports whether the
// place is one of them.
func ResetTo(req *config.ResetRequest, place string) bool {
	switch n, err := strconv.ParseInt(place, 10, 64); {
	case place == "first" || place == "earliest":
		req.To = &configsyncv1.ResetRequest_Earliest{Earliest: true}
	case place == "next" || place == "latest":
		req.To = &configsyncv1.ResetRequest_Latest{Latest: true}
	case err == nil && n >= 0:
		req.To = &configsyncv1.ResetRequest_Offset{Offset: n}
	default:
		return false
	}
	return true
}

// ResetToTime makes the first message that was stored at or after t the target of a reset.
func ResetToTime(req *config.ResetRequest, t time.Time) {
	req.To = &configsyncv1.ResetRequest_Time{Time: timestamppb.New(t)}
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
