package remote

import (
	"context"
	"net/url"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
)

// maxFolders bounds the folders that a search for all logs looks into on each level. Each takes a request.
const maxFolders = 10_000

var errTooManyFolders = errdefs.New(errdefs.FailedPrecondition, "ARCHIVE_TOO_MANY_FOLDERS",
	"this address has too many folders to search them all for logs").
	WithRemedy("use the whole archive.url of the nodes, with its prefix, or name the broker group with --broker")

// Logs returns the logs that have objects in a bucket, sorted by the names of their folders.
// It looks at one cluster and one broker group; an empty name stands for all.
func Logs(ctx context.Context, b bucket.Bucket, cluster, broker string) ([]Log, error) {
	folders, spelled := []string{""}, strings.Split(Log{Cluster: cluster, Broker: broker}.prefix(), "/")
	for level, name := range []string{cluster, broker, ""} {
		var below []string
		for _, parent := range folders {
			if name != "" {
				below = append(below, parent+spelled[level]+"/")
				continue
			}
			some, err := possibleFolders(ctx, b, parent)
			if err != nil {
				return nil, err
			}
			if below = append(below, some...); len(below) > maxFolders && broker == "" {
				return nil, errTooManyFolders
			}
		}
		folders = below
	}
	var logs []Log
	for _, folder := range folders {
		err := New(b, logOf(folder)).Walk(ctx, "", func(string, int64) bool { // A folder may outlast its objects.
			logs = append(logs, logOf(folder))
			return false
		})
		if err != nil {
			return nil, err
		}
	}
	return logs, nil
}

// possibleFolders lists the folders below another one, except for those whose spelling shows another program.
func possibleFolders(ctx context.Context, b bucket.Bucket, parent string) (folders []string, _ error) {
	names, err := b.Folders(ctx, parent)
	for _, name := range names {
		if folder := parent + name + "/"; strings.HasPrefix(logOf(folder).prefix(), folder) {
			folders = append(folders, folder)
		}
	}
	return folders, err
}

// logOf returns as much of a log as a folder names. A part that is missing or does not parse is left empty.
func logOf(folder string) (l Log) {
	parts := append(strings.Split(folder, "/"), "", "")
	l.Cluster, _ = url.PathUnescape(parts[0])
	l.Broker, _ = url.PathUnescape(parts[1])
	l.ID, _ = strconv.ParseUint(parts[2], 16, 64)
	return l
}

// Walk calls each for all objects after a key, until it returns false. The keys lack the log's prefix. It lists one
// folder at a time, as servers differ in the order of folders.
func (a *Archive) Walk(ctx context.Context, after string, each func(key string, size int64) bool) error {
	folders, err := a.bucket.Folders(ctx, a.prefix)
	first, _, _ := strings.Cut(after, "/")
	for i, more := 0, true; err == nil && more && i < len(folders); i++ {
		var start string
		if folders[i] < first {
			continue
		} else if folders[i] == first {
			start = a.prefix + after
		}
		err = a.bucket.List(ctx, a.prefix+folders[i]+"/", start, func(key string, size int64) bool {
			more = each(strings.TrimPrefix(key, a.prefix), size)
			return more
		})
	}
	return err
}
