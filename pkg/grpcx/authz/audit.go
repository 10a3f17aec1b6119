package authz

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// line is one line of the audit log.
type line struct {
	Time     time.Time `json:"time"`
	Service  string    `json:"service,omitempty"`
	Event    string    `json:"event"` // change, call or denial
	Account  string    `json:"account"`
	Address  string    `json:"address,omitempty"`
	Via      string    `json:"via,omitempty"` // the process that has made the call for the account
	Method   string    `json:"method"`
	Action   string    `json:"action,omitempty"`
	Resource string    `json:"resource,omitempty"`
	Target   string    `json:"target,omitempty"`
	Change   string    `json:"change,omitempty"`
	Fields   string    `json:"fields,omitempty"` // what the request has set
	Decision string    `json:"decision"`
	// DryRun marks a call that only says what it would change.
	DryRun bool `json:"dryRun,omitempty"`
	// Reason says why the call was denied, or why an allowed call has failed.
	Reason  string `json:"reason,omitempty"`
	Count   int64  `json:"count,omitempty"`
	Version string `json:"version"` // of the document: epoch.counter
}

// AuditChange writes a change of accounts to the audit log. The text must hold no secret; err is why it has failed.
func (c *Caller) AuditChange(change string, err error) {
	if c != nil {
		c.AuditChangeFor(c.logName(c.find()), addressText(c.from), change, err)
	}
}

// AuditChangeFor is AuditChange for a change that a node makes in the name of an account at an address.
func (c *Caller) AuditChangeFor(account, address, change string, err error) {
	if c != nil {
		l := c.callLine(clip(account), "change", err)
		l.Address, l.Change = clip(address), change
		c.g.write(l)
	}
}

// AuditCall writes an admin call of another protocol to the audit log. Tandem's gRPC calls are written already.
func (c *Caller) AuditCall(resource string, err error) {
	if c != nil {
		l := c.callLine(c.logName(c.find()), "call", err)
		l.Resource = clip(resource)
		c.g.write(l)
	}
}

func (c *Caller) callLine(account, event string, err error) line {
	l := line{
		Time: time.Now(), Event: event, Account: account, Address: addressText(c.from), Method: c.method,
		Decision: "allowed",
	}
	if !c.enforced() {
		l.Decision = "served" // whatever was decided
	}
	if err != nil {
		l.Reason = cmp.Or(errdefs.ReasonOf(err), errdefs.ClassOf(err).String())
	}
	return l
}

func (g *Guard) write(l line) {
	l.Version = "none"
	if g.Document() != nil {
		v := g.Document().Version
		l.Version = fmt.Sprintf("%d.%d", v.Epoch, v.Counter)
	}
	g.audit.write(l)
}

// auditLog appends to a file. Without one, and while it cannot be written, lines go to the process's log.
type auditLog struct {
	log     *slog.Logger
	service string

	mu   sync.Mutex
	name string
	file *os.File // nil: none
}

func openAuditFile(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, vfs.PrivateFileMode)
}

func (a *auditLog) open(name string) (err error) {
	a.name = name
	if name == "" {
		return nil
	}
	if a.file, err = openAuditFile(name); err != nil {
		return errdefs.Invalid("rights.auditFile", "cannot be written").Wrap(err)
	}
	return nil
}

// reopen goes on in a new file when the present one was renamed or removed, as by logrotate.
func (a *auditLog) reopen() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.file == nil {
		return
	}
	mine, _ := a.file.Stat()
	if named, err := os.Stat(a.name); err == nil && os.SameFile(mine, named) {
		return
	}
	if next, err := openAuditFile(a.name); err == nil { // else it is tried again
		_ = a.file.Close() // each write has reported its own error
		a.file = next
	}
}

func (a *auditLog) close() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	file := a.file
	a.file = nil
	if file == nil {
		return nil
	}
	return file.Close()
}

func (a *auditLog) write(l line) {
	l.Service, l.Time = a.service, l.Time.UTC()
	written, err := a.append(&l)
	if written {
		return
	}
	attrs := []slog.Attr{slog.String("event", l.Event), slog.String("account", l.Account)}
	for _, kv := range [][2]string{
		{"address", l.Address},
		{"via", l.Via},
		{"method", l.Method},
		{"action", l.Action},
		{"resource", l.Resource},
		{"target", l.Target},
		{"change", l.Change},
		{"fields", l.Fields},
		{"decision", l.Decision},
		{"reason", l.Reason},
		{"rights_version", l.Version},
	} {
		if kv[1] != "" {
			attrs = append(attrs, slog.String(kv[0], kv[1]))
		}
	}
	if l.DryRun {
		attrs = append(attrs, slog.Bool("dry_run", true))
	}
	if l.Count > 0 {
		attrs = append(attrs, slog.Int64("count", l.Count))
	}
	level := slog.LevelInfo
	if err != nil {
		level, attrs = slog.LevelWarn, append(attrs, slog.Any("audit_file_error", err))
	}
	record := slog.NewRecord(time.Now(), level, "audit", 0)
	record.AddAttrs(attrs...)
	_ = a.log.Handler().Handle(context.Background(), record) // Unlike the logger, its handler ignores the log level.
}

func (a *auditLog) append(l *line) (written bool, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.file == nil {
		return false, nil
	}
	data, err := json.Marshal(l)
	if err == nil {
		_, err = a.file.Write(append(data, '\n')) // one write, as several services may share the file
	}
	return err == nil, err
}
