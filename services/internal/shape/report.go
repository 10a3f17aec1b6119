package shape

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// Write writes what `check` says of the form of the folder: lines of text; as JSON only the refusal, as the last line of a check has
// the form too.
func (f *Folder) Write(out io.Writer, root string, asJSON bool) error {
	if asJSON {
		if f.Err() == nil {
			return nil
		}
		return f.writeJSON(out, root)
	}
	var lines []string
	if f.Err() != nil {
		lines = append(lines, "REFUSED "+root)
	}
	if e := f.Warning(); e != nil {
		lines = append(lines, fmt.Sprintf("note    form    opened, as Tandem has used it before: %v", e))
	}
	if f.Waiting.Total() > 0 {
		lines = append(lines, fmt.Sprintf("note    waiting %d messages, which a master deals with: %v",
			f.Waiting.Total(), f.Waiting))
	}
	for _, note := range f.Notes {
		lines = append(lines, "note    form    "+note)
	}
	for _, warning := range f.Warnings {
		lines = append(lines, "warning "+warning)
	}
	for _, line := range lines {
		if _, err := fmt.Fprintln(out, line); err != nil {
			return err
		}
	}
	return nil
}

func (f *Folder) writeJSON(out io.Writer, root string) error {
	return json.NewEncoder(out).Encode(struct {
		Folder string `json:"folder"`
		Form   Form   `json:"form"`
	}{root, f.Form()})
}

// Check writes what `check` says of the folder, and returns why a start would not open it. A folder above or below the
// right one is the error none, with a remedy that names the right one.
func (f *Folder) Check(out io.Writer, root string, asJSON bool, none *errdefs.Error) error {
	if errors.Is(f.Err(), ErrOtherLevel) {
		return none.With("folder", root).WithRemedy("%s: %s", f.refusal.Msg, f.refusal.Remedy)
	}
	if asJSON && f.Err() == nil && len(f.Warnings) > 0 { // no later line of a check of tables has the form
		return f.writeJSON(out, root)
	}
	return errors.Join(f.Write(out, root, asJSON), f.Err())
}

// Form is a Folder as JSON.
type Form struct {
	Taken   bool     `json:"taken"`   // the next start opens it
	Foreign bool     `json:"foreign"` // RocketMQ or DLedger was the last to write in it
	Refused *Refusal `json:"refused,omitempty"`
	Warning *Refusal `json:"warning,omitempty"` // it would be refused, but Tandem has used it before
	Waiting Waiting  `json:"waiting"`
	Notes   []string `json:"notes,omitempty"`
	// Warnings name what config/ has that Tandem does not obey.
	Warnings []string `json:"warnings,omitempty"`
}

// Verdict follows what `check` says in its last line of a sound folder that Tandem has not used yet.
func (f Form) Verdict() string {
	if !f.Taken || !f.Foreign {
		return ""
	}
	return "; Tandem can use it as it is, and after a clean stop the program that wrote it can use it again"
}

// Refusal is an error as JSON.
type Refusal struct {
	Reason string `json:"reason"`
	Error  string `json:"error"`
	Remedy string `json:"remedy"`
}

// Form returns the folder as JSON has it.
func (f *Folder) Form() Form {
	say := func(e *errdefs.Error) *Refusal {
		if e == nil {
			return nil
		}
		return &Refusal{e.Reason, e.WithRemedy("").Error(), e.Remedy}
	}
	return Form{f.Err() == nil, f.Foreign, say(errdefs.As(f.Err())), say(f.Warning()), f.Waiting, f.Notes, f.Warnings}
}

// NoteBack adds what has to be done at the broker when it gets the store folder back: topics that a storage made without a config
// sync service are not in the broker's table, and queues beyond its numbers are not read.
func (f *Folder) NoteBack(fsys vfs.FS, root string) {
	topics, err := Topics(fsys, root)
	var queues []queueDir
	if err == nil && topics != nil { // else no broker had this folder
		queues, err = dir{fsys, root}.sub(queuesDir).queues(false)
	}
	if err != nil {
		f.note("what RocketMQ's table lacks cannot be said: %v", err)
	}
	count := map[string]int32{}
	for _, q := range queues {
		if !system(q.topic) {
			count[q.topic] = max(count[q.topic], q.id+1)
		}
	}
	var unread []string
	for _, topic := range slices.Sorted(maps.Keys(count)) {
		if n := count[topic]; n > topics[topic].ReadQueues {
			unread = append(unread, fmt.Sprintf("%s (%d)", topic, n))
		}
	}
	if len(unread) > 0 {
		f.note("RocketMQ's table (config/topics.json) lacks topics or queues that have messages: %s; when it has the folder back, give each topic that many: "+
			"`mqadmin updateTopic -b BROKER -t TOPIC -r N -w N`", names(unread))
	}
}

// system reports whether a broker knows the topic without its table, or no user reads it.
func system(topic string) bool {
	return strings.HasPrefix(topic, "%") || strings.HasPrefix(topic, "RMQ_SYS_") || rocketmq.IsInternalTopic(topic)
}
