package app

import (
	"context"

	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/restore"
)

type (
	// Bucket holds an archive.
	Bucket = bucket.Bucket
	// Source is an archive, and a choice among its logs.
	Source = restore.Source
	// RestoreOptions describe a restore.
	RestoreOptions = restore.Options
	// Restored is what a restored folder has.
	Restored = restore.Result
)

// Restore does what `tandemctl restore --archive` does.
func Restore(ctx context.Context, o RestoreOptions) (Restored, error) { return restore.Run(ctx, o) }
