package contexts

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/goccy/go-yaml"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/textfile"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// None is the name that means no context.
const None = "none"

const (
	suffix      = ".yaml"
	currentFile = "current"
)

// Context is the settings of one cluster. Its keys are the names of tandemctl's flags.
type Context struct {
	Addr          []string `json:"addr"`
	Cluster       bool     `json:"cluster,omitempty"`
	TLS           bool     `json:"tls,omitempty"`
	TLSCA         string   `json:"tls-ca,omitempty"`
	TLSCert       string   `json:"tls-cert,omitempty"`
	TLSKey        string   `json:"tls-key,omitempty"`
	TLSServerName string   `json:"tls-server-name,omitempty"`
}

// Files are the settings that name a file.
func (c *Context) Files() []*string { return []*string{&c.TLSCA, &c.TLSCert, &c.TLSKey} }

// Store is a folder of contexts.
type Store struct {
	// Dir is the folder; empty: there are no contexts, and none can be saved.
	Dir string
	// Home is what ~ stands for in the names of files.
	Home string
}

var legalName = regexp.MustCompile(`^[\pL\pN][\pL\pN_.-]{0,63}$`)

func refusal(format string, args ...any) *errdefs.Error {
	return errdefs.Newf(errdefs.InvalidArgument, "BAD_CONTEXT", format, args...)
}

func (s Store) file(name string) (string, error) {
	switch {
	case !legalName.MatchString(name) || name == None:
		return "", refusal("%q cannot be the name of a context", name).
			WithRemedy("use up to 64 letters, digits, dots, dashes and underscores, and not %q", None)
	case s.Dir == "":
		return "", refusal("there is no folder for contexts").WithRemedy("set HOME or TANDEMCTL_CONTEXTS")
	}
	return filepath.Join(s.Dir, name+suffix), nil
}

// Names lists the contexts, sorted.
func (s Store) Names() (names []string, _ error) {
	files, err := os.ReadDir(s.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, f := range files {
		if name, ok := strings.CutSuffix(f.Name(), suffix); ok && legalName.MatchString(name) && name != None {
			names = append(names, name)
		}
	}
	return names, nil
}

func (s Store) missing(name string) error {
	names, _ := s.Names() // they are only advice
	return refusal("there is no context %q in %s; it has %s", name, s.Dir, cmp.Or(strings.Join(names, ", "), "none")).
		WithRemedy("`tandemctl context add` makes one, and `tandemctl context use` chooses the current one")
}

// Load reads a context. A file that it names without a full path lies beside it.
func (s Store) Load(name string) (Context, error) {
	file, err := s.file(name)
	if err != nil {
		return Context{}, err
	}
	raw, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return Context{}, s.missing(name)
	} else if err != nil {
		return Context{}, err
	}
	c, err := parse(raw)
	if err != nil {
		return c, refusal("%s: %v", file, err).
			WithRemedy("mend the file, or replace it: `tandemctl context add %s --force`", name)
	}
	for _, f := range c.Files() {
		if rest, ok := strings.CutPrefix(*f, "~/"); ok {
			*f = filepath.Join(s.Home, rest)
		} else if *f != "" && !filepath.IsAbs(*f) {
			*f = filepath.Join(s.Dir, *f)
		}
	}
	return c, nil
}

// Save writes a context and returns its file. One of that name is replaced only if that is asked for.
func (s Store) Save(name string, c Context, replace bool) (string, error) {
	file, err := s.file(name)
	if err != nil {
		return "", err
	}
	if _, err := os.Lstat(file); err == nil && !replace {
		return "", refusal("there is a context %s already", name).WithRemedy("edit %s, or replace it with --force", file)
	}
	text, err := yaml.Marshal(c)
	if err != nil {
		return "", err
	}
	return file, s.write(file, fmt.Sprintf("# A context of tandemctl. Keys: %s.\n%s", strings.Join(keys, ", "), text))
}

func (s Store) write(file, text string) error {
	if err := os.MkdirAll(s.Dir, vfs.PrivateDirMode); err != nil {
		return err
	}
	return durable.WriteFile(vfs.OS(), file, []byte(text))
}

// Current returns the name of the current context; "": there is none.
func (s Store) Current() (string, error) {
	if s.Dir == "" {
		return "", nil
	}
	text, err := textfile.Read(filepath.Join(s.Dir, currentFile), 1<<20)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // such as another user's HOME, under sudo
		return "", nil
	}
	return strings.TrimSpace(text), err
}

// Use makes a context the current one, or with None takes that back.
func (s Store) Use(name string) error {
	if name == None && s.Dir == "" {
		return nil
	}
	if name == None {
		if err := os.Remove(filepath.Join(s.Dir, currentFile)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	if _, err := s.Load(name); err != nil {
		return err
	}
	return s.write(filepath.Join(s.Dir, currentFile), name+"\n")
}

// Delete removes a context. If it was the current one, there is none afterwards.
func (s Store) Delete(name string) error {
	file, err := s.file(name)
	if err != nil {
		return err
	}
	if current, _ := s.Current(); current == name {
		if err := s.Use(None); err != nil {
			return err
		}
	}
	if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return s.missing(name)
}
