package app

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"time"

	"golang.org/x/term"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/process/checkargs"
	"github.com/tandemlog/tandem/services/internal/shape"
	"github.com/tandemlog/tandem/services/storage/internal/failover/statefile"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/offline"
)

// checkCommand is `storage check`.
func checkCommand(program string) service.Command[Config] {
	return service.Command[Config]{
		Name: "check", Args: checkargs.Usage,
		Summary: "Checks the commit log and the queues of a stopped node or RocketMQ broker, and changes nothing. " +
			"DIR is the data directory, by default the configured one. With -json, each finding is a line of JSON. " +
			"The exit code is 0 if the data is sound, 1 if it is damaged, 2 for a wrong command line, and 3 if the " +
			"directory is in use, cannot be read, or has a format that a start refuses.",
		Run: func(ctx context.Context, c *Config, args []string, out io.Writer) error {
			return runCheck(ctx, vfs.OS(), c, program, args, out, terminal(os.Stderr))
		},
	}
}

var errDamaged = errdefs.New(errdefs.DataLoss, "DAMAGED", "the folder is damaged").
	WithRemedy("records: start the storage and repair it with `tandemctl repair NODE --from PEER`; queues: the same; on a node alone stop it and remove tandem/queues and, below consumequeue/, the folder of each topic named here: they are built anew from the log; " +
		"files: bring them back from a copy, or start this node in an empty folder, as a slave of a node that has the log")

const checkUsage = `Checks the log and the queues in DIR (default: storePathRootDir) of a stopped storage or RocketMQ broker and changes nothing.
-json writes one JSON object a line. Exit code: 0 sound; 1 damaged; 2 the command line is wrong, or DIR holds no store; 3 it was
not checked: a process uses the folder, it cannot be read, or it has a form that the next start refuses.`

// runCheck checks the folder that args name. Progress goes to term unless that is nil.
func runCheck(ctx context.Context, fsys vfs.FS, c *Config, program string, args []string, out, term io.Writer) error {
	dir, asJSON, err := checkargs.Read(program, "check", checkUsage, c.StorePathRootDir, args, out)
	if err != nil {
		return err
	}
	if err := checkFolder(fsys, "check", dir); err != nil {
		return err
	}
	form, err := checkForm(fsys, dir, statefile.BrokerGroup{Cluster: c.BrokerClusterName, Name: c.BrokerName}, out, asJSON)
	if err != nil {
		return err
	}
	p := &printer{out: out, term: term, json: asJSON, form: form}
	began := time.Now()
	r, err := offline.Check(ctx, fsys, dir,
		offline.Options{DelayLevels: c.levels, BootID: vfs.Run(dir), Now: began, OnFinding: p.finding, OnProgress: p.progress})
	p.clear()
	if err != nil {
		return err
	}
	if err := p.report(dir, r, time.Since(began)); err != nil {
		return err
	}
	if r.DamageCount > 0 {
		return errDamaged.With("damages", r.DamageCount)
	}
	return nil
}

// checkForm says whether a start opens the folder, and returns why not.
func checkForm(fsys vfs.FS, dir string, owner statefile.BrokerGroup, out io.Writer, asJSON bool) (shape.Form, error) {
	found, err := shape.Store(fsys, dir)
	if err != nil {
		return shape.Form{}, err
	}
	if err := found.Err(); errors.Is(err, shape.ErrOtherLevel) {
		e := errdefs.As(err)
		return shape.Form{}, offline.ErrNoStore.With("folder", dir).WithRemedy("%s: %s", e.Msg, e.Remedy)
	}
	if found.Err() == nil {
		found.NoteBack(fsys, dir)
		found.WarnOfConfig(fsys, dir)
	}
	if err := statefile.New(fsys, dir).CheckOwner(owner); errors.Is(err, statefile.ErrOtherBroker) {
		found.Notes = append(found.Notes, fmt.Sprintf("a start with this configuration is refused: %v", err))
	}
	return found.Form(), errors.Join(found.Write(out, dir, asJSON), found.Err())
}

// terminal returns f when it is one.
func terminal(f *os.File) io.Writer {
	if !term.IsTerminal(int(f.Fd())) {
		return nil
	}
	return f
}

// printer writes findings as they come, under a line of progress on a terminal.
type printer struct {
	out, term io.Writer
	json      bool
	form      shape.Form
	drawn     time.Time
	printed   map[findingGroup]int
}

// findingGroup is a group of findings of which only some are printed: all notes of a kind, and all damages of a kind in
// a topic.
type findingGroup struct {
	word, kind, topic string
}

// maxPerGroup is how many findings of a findingGroup are printed one by one.
const maxPerGroup = 10

// findingLine is a line of JSON; numbers that may exceed 2^53 are strings.
type findingLine struct {
	Damage      bool   `json:"damage"`
	Kind        string `json:"kind"`
	Offset      int64  `json:"offset,string"`
	End         int64  `json:"end,string"`
	Field       string `json:"field,omitempty"`
	Detail      string `json:"detail"`
	Topic       string `json:"topic,omitempty"`
	Queue       *int32 `json:"queue,omitempty"`
	QueueOffset *int64 `json:"queueOffset,string,omitempty"`
	File        string `json:"file,omitempty"`
}

func (p *printer) finding(f check.Finding) error {
	p.clear()
	if p.json {
		l := findingLine{!f.Harmless, f.Kind.String(), f.Offset, f.End, f.FaultyField, f.Detail, f.Topic, nil, nil, f.File}
		if f.Topic != "" {
			l.Queue, l.QueueOffset = &f.QueueID, &f.QueueOffset
		}
		return json.NewEncoder(p.out).Encode(l)
	}
	key := findingGroup{"DAMAGE", f.Kind.String(), f.Topic}
	if f.Harmless {
		key = findingGroup{word: "note", kind: f.Kind.String()}
	}
	if p.printed == nil {
		p.printed = map[findingGroup]int{}
	}
	p.printed[key]++
	if p.printed[key] > maxPerGroup {
		return nil
	}
	_, err := fmt.Fprintf(p.out, "%-6s  %-6s  %s: %s\n", key.word, f.Kind, f.Location(), f.Detail)
	return err
}

// printOmitted counts the findings that were not written.
func (p *printer) printOmitted() error {
	for _, key := range slices.SortedFunc(maps.Keys(p.printed), func(a, b findingGroup) int {
		return cmp.Or(cmp.Compare(a.word, b.word), cmp.Compare(a.kind, b.kind), cmp.Compare(a.topic, b.topic))
	}) {
		more := p.printed[key] - maxPerGroup
		if more <= 0 {
			continue
		}
		of := ""
		if key.topic != "" {
			of = " of " + key.topic
		}
		if _, err := fmt.Fprintf(p.out, "%-6s  %-6s  and %d more%s; -json has all\n", key.word, key.kind, more, of); err != nil {
			return err
		}
	}
	return nil
}

func (p *printer) report(dir string, r offline.Report, took time.Duration) error {
	if p.json {
		return json.NewEncoder(p.out).Encode(struct {
			Folder string         `json:"folder"`
			Report offline.Report `json:"report"`
			Form   shape.Form     `json:"form"`
		}{dir, r, p.form})
	}
	if err := p.printOmitted(); err != nil {
		return err
	}
	word, verdict := "SOUND", p.form.Verdict()
	if r.DamageCount > 0 {
		word, verdict = "DAMAGED", ""
	}
	_, err := fmt.Fprintf(p.out, "%s: %s: log %d to %d in %d files, %d records; %d queues, %d units compared, %d records not dispatched yet; %d kept ranges; %d damages, %d notes (%v)%s\n",
		word, dir, r.FirstOffset, r.End, r.LogFileCount, r.RecordCount, r.QueueCount, r.UnitsCompared, r.UndispatchedRecords, r.SavedRangeCount, r.DamageCount, r.HarmlessCount, took.Round(time.Millisecond), verdict)
	return err
}

const drawEvery = 200 * time.Millisecond

func (p *printer) progress(offset, first, end int64) {
	if now := time.Now(); p.term != nil && now.Sub(p.drawn) >= drawEvery {
		p.drawn = now
		_, _ = fmt.Fprintf(p.term, "\r\x1b[K%3d%%  offset %d of %d", (offset-first)*100/max(end-first, 1), offset, end) // for people only
	}
}

func (p *printer) clear() {
	if p.term != nil && !p.drawn.IsZero() {
		_, _ = io.WriteString(p.term, "\r\x1b[K") // as above
	}
}
