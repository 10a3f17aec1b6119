package rpc

import (
	"cmp"
	"encoding/base64"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// A page has at most MaxPageSize entries, and ends earlier after MaxPageBytes. An entry has at most a megabyte, so each
// page fits into a reply.
const (
	defaultPageSize = 1000
	MaxPageSize     = 1024
	MaxPageBytes    = 2 << 20
)

// EffectivePageSize returns the size of a page that a request asks for.
func EffectivePageSize(n int32) (int, error) {
	if n < 0 {
		return 0, errdefs.Invalid("page_size", "%d is negative", n)
	}
	return min(cmp.Or(int(n), defaultPageSize), MaxPageSize), nil
}

// PageToken returns the token of a page that ended with key. It names that key, so that a list goes on at the same
// place whatever was added or deleted meanwhile.
func PageToken(key string) string { return base64.RawURLEncoding.EncodeToString([]byte("k" + key)) }

// ParsePageToken returns the key that a token was made of; "" for "".
func ParsePageToken(token string) (string, error) {
	if token == "" {
		return "", nil
	}
	raw, err := base64.RawURLEncoding.DecodeString(token)
	key, ok := strings.CutPrefix(string(raw), "k")
	if err != nil || !ok || key == "" {
		return "", errdefs.Invalid("page_token", "is not a next_page_token of this list")
	}
	return key, nil
}
