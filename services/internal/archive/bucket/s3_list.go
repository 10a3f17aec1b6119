package bucket

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http/httptrace"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	// probeSize is how many keys must be in order before a listing delivers the first one. Many callers stop there.
	probeSize = 16
	// maxSorted bounds the names that are sorted in memory.
	maxSorted = 1 << 20
)

var (
	errUnsorted = errdefs.New(errdefs.FailedPrecondition, "ARCHIVE_UNSORTED",
		"the bucket does not list its keys in order").WithRemedy("use a server that sorts its listings as S3 does")
	errTooManyNames = errUnsorted.WithMsg("a folder of the bucket has too many names to sort them in memory")
)

// entry is a listed object.
type entry struct {
	key  string
	size int64
}

// List relies on the server's order until that has been wrong once. Some servers sort by time, or ignore where a
// listing is to start.
func (s *s3) List(ctx context.Context, prefix, after string, each func(string, int64) bool) error {
	if !s.unsorted.Load() {
		var delivered bool
		err := s.listInOrder(ctx, prefix, after, func(key string, size int64) bool {
			delivered = true
			return each(key, size)
		})
		if !errors.Is(err, errUnsorted) {
			return err
		}
		if s.unsorted.Store(true); delivered { // The caller has missed a key, and has to begin again.
			return err
		}
	}
	return s.listAndSort(ctx, prefix, after, each)
}

func (s *s3) listInOrder(ctx context.Context, prefix, after string, each func(string, int64) bool) error {
	var held []entry
	var seen int
	var disorder error
	deliver := func() (more bool) {
		more = !slices.ContainsFunc(held, func(e entry) bool { return !each(e.key, e.size) })
		held = held[:0]
		return more
	}
	err := s.objects(ctx, prefix, after, func(e entry) bool {
		if e.key <= after {
			disorder = errUnsorted
			return false
		}
		after, held, seen = e.key, append(held, e), seen+1
		return seen < probeSize || deliver()
	})
	if err = cmp.Or(err, disorder); err == nil {
		deliver()
	}
	return err
}

func (s *s3) listAndSort(ctx context.Context, prefix, after string, each func(string, int64) bool) error {
	sizes := map[string]int64{}
	err := s.objects(ctx, prefix, "", func(e entry) bool {
		if e.key > after {
			sizes[e.key] = e.size
		}
		return len(sizes) <= maxSorted
	})
	if err != nil {
		return err
	} else if len(sizes) > maxSorted {
		return errTooManyNames.With("folder", prefix)
	}
	for _, key := range slices.Sorted(maps.Keys(sizes)) {
		if !each(key, sizes[key]) {
			break
		}
	}
	return nil
}

func (s *s3) Folders(ctx context.Context, parent string) ([]string, error) {
	names := map[string]bool{}
	err := s.entries(ctx, minio.ListObjectsOptions{Prefix: s.prefix + parent}, func(e entry) bool {
		if name, _, isFolder := strings.Cut(strings.TrimPrefix(e.key, parent), "/"); isFolder && name != "" {
			names[name] = true
		}
		return len(names) <= maxSorted
	})
	if len(names) > maxSorted {
		return nil, errTooManyNames.With("folder", parent)
	}
	return slices.Sorted(maps.Keys(names)), err
}

// objects lists the objects with a prefix in the server's order, without those that consoles make for folders.
func (s *s3) objects(ctx context.Context, prefix, after string, each func(entry) bool) error {
	options := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true}
	if after != "" {
		options.StartAfter = s.prefix + after
	}
	return s.entries(ctx, options, func(e entry) bool { return e.key == "" || strings.HasSuffix(e.key, "/") || each(e) })
}

// entries reads the pages of a listing. The timeout holds for each page, and leaves out the calls of the function each.
func (s *s3) entries(ctx context.Context, options minio.ListObjectsOptions, each func(entry) bool) error {
	ctx, l := newLimit(ctx, s.timeout)
	defer l.end()
	// A server that passes over many delete markers sends empty pages, which the library follows silently.
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotFirstResponseByte: func() { l.renew(0) }})
	options.FetchOwner = new(bool)
	for o := range s.core.ListObjectsIter(ctx, s.bucket, options) {
		if o.Err != nil {
			return s.explain(ctx, "", o.Err)
		}
		l.timer.Stop()
		if !each(entry{strings.TrimPrefix(o.Key, s.prefix), o.Size}) {
			return nil
		}
		l.renew(0)
	}
	return context.Cause(ctx) // The library ends a listing without an error when its context ends.
}
