package filter

import (
	"strings"
	"unicode/utf8"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// ErrInvalid is what a client gets for a selector or a tag expression that cannot be used.
var ErrInvalid = errdefs.New(errdefs.InvalidArgument, "ILLEGAL_FILTER", "the filter cannot be used")

// TrimTag trims a tag as RocketMQ does, which removes only the blanks of ASCII.
func TrimTag(tag string) string {
	return strings.TrimFunc(tag, func(c rune) bool { return c <= ' ' })
}

// StorageTakesTags reports whether a storage accepts a tag expression, and reads it as RocketMQ does.
func StorageTakesTags(expression string) bool {
	if _, err := record.ParseTagFilter(expression); err != nil {
		return false
	}
	for tag := range strings.SplitSeq(expression, "||") {
		if strings.TrimSpace(tag) != TrimTag(tag) {
			return false
		}
	}
	return utf8.ValidString(expression)
}
