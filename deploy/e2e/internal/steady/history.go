package steady

import (
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// History follows the file to which the clients append their events. Only Note may be called concurrently.
type History struct {
	*judge.Journal
	Path string

	offset int64
}

// NewHistory creates an empty file.
func NewHistory(path string) *History {
	must.Do(os.WriteFile(path, nil, 0o600))
	return &History{Journal: judge.NewJournal(), Path: path}
}

// Read adds the new events to the journal.
func (h *History) Read() {
	file := must.Get(os.Open(h.Path))
	defer file.Close() //nolint:errcheck // only read
	must.Get(file.Seek(h.offset, io.SeekStart))
	h.offset += must.Get(io.Copy(h.Journal, file))
}

// Note appends an event of the harness itself, as the client "go".
func (h *History) Note(what, group string, m judge.Numbered) error {
	file, err := os.OpenFile(h.Path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(file, judge.Event{At: time.Now(), Client: "go", What: what, Group: group, Message: m})
	return errors.Join(err, file.Close())
}
