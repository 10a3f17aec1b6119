package adminapi

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	defaultPageSize, maxPageSize = 500, 10_000
	// maxPageBytes leaves room for the rest of a response within gRPC's default limit of 4 MiB.
	maxPageBytes = 3 << 20
)

// pagedRequest is a request with the fields page_size and page_token.
type pagedRequest interface {
	proto.Message
	GetPageSize() int32
	GetPageToken() string
}

// page is the part of a list that a request asks for. Its token holds the last key of the page before, so any proxy can
// continue the list, and changes in between neither repeat nor skip another entry.
type page struct {
	size   int
	after  string // It is empty for the first page.
	filter string // a hash of the request's other fields
}

func pageOf(req pagedRequest) (page, error) {
	if req.GetPageSize() < 0 {
		return page{}, errdefs.Invalid("page_size", "%d is negative", req.GetPageSize()).
			WithRemedy("use a positive size, or 0 for the default")
	}
	rest := proto.Clone(req).ProtoReflect()
	rest.Clear(rest.Descriptor().Fields().ByName("page_size"))
	rest.Clear(rest.Descriptor().Fields().ByName("page_token"))
	filter, err := proto.MarshalOptions{Deterministic: true}.
		MarshalAppend([]byte(rest.Descriptor().Name()), rest.Interface())
	p := page{size: min(cmp.Or(int(req.GetPageSize()), defaultPageSize), maxPageSize)}
	p.filter = fmt.Sprintf("%08x", uint32(xxhash.Sum64(filter)))
	if err != nil || req.GetPageToken() == "" {
		return p, err
	}
	token, err := base64.RawURLEncoding.DecodeString(req.GetPageToken())
	after, fits := strings.CutPrefix(string(token), p.filter)
	if err != nil || !fits {
		return page{}, errdefs.Invalid("page_token", "does not belong to this request").
			WithRemedy("pass next_page_token unchanged, and change no other field but page_size")
	}
	p.after = after
	return p, nil
}

// tokenAfter returns the token of the page that follows an entry.
func (p page) tokenAfter(key string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(p.filter + key))
}

// take returns the entries of a page, and the next page's token or "". The entries are sorted by their keys, which are
// unique and not empty.
func take[E proto.Message](p page, sorted []E, key func(E) string) (entries []E, next string) {
	first, found := slices.BinarySearchFunc(sorted, p.after,
		func(e E, after string) int { return cmp.Compare(key(e), after) })
	if found {
		first++
	}
	entries, bytes := sorted[first:], 0
	for i, e := range entries {
		if bytes += proto.Size(e); i == p.size || i > 0 && bytes > maxPageBytes {
			return entries[:i], p.tokenAfter(key(entries[i-1]))
		}
	}
	return entries, ""
}
