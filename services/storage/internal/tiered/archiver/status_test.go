package archiver

import (
	"log/slog"
	"testing"

	"github.com/tandemlog/tandem/services/internal/archive/bucket"
)

func TestRareTasksShowNoOutageThatHasEnded(t *testing.T) {
	t.Parallel()
	for _, rare := range []taskKind{taskExpire, taskParents} {
		for cause, lasts := range map[error]bool{bucket.ErrUnavailable: false, errDamagedIndex: true} {
			s := &session{Archiver: &Archiver{opts: Options{Log: slog.New(slog.DiscardHandler)}}}
			s.recordTaskResult(rare, cause)
			s.recordTaskResult(taskUpload, bucket.ErrUnavailable)
			s.recordTaskResult(taskUpload, nil)
			if shown := s.publishedStatus.Load().failures[rare].err; (shown != nil) != lasts {
				t.Errorf("task %d has failed with %q; after a good upload, the status shows %v", rare, cause, shown)
			}
		}
	}
}
