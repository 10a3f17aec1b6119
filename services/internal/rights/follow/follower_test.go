package follow

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/vfs"
)

func put(t *testing.T, name string, data []byte) {
	t.Helper()
	if err := errors.Join(os.WriteFile(name+".new", data, 0o600), os.Rename(name+".new", name)); err != nil {
		t.Fatal(err)
	}
}

// open starts a process that reads the file `export` of dir.
func open(t *testing.T, dir string) *Follower {
	t.Helper()
	s := authz.Section{Mode: authz.Enforce, KeyFile: filepath.Join(dir, "key"), File: filepath.Join(dir, "export")}
	put(t, s.KeyFile, []byte(rights.NewKey()))
	guard, err := authz.Open(authz.Options{Section: s})
	if err != nil {
		t.Fatal(err)
	}
	return Open(Options{Guard: guard, Section: s, FS: vfs.OS(), Copy: filepath.Join(dir, "tandem", CopyName)})
}

func export(id string, epoch, counter uint64) []byte {
	return (&rights.Document{Version: rights.Version{ID: id, Epoch: epoch, Counter: counter}}).EncodeFile()
}

func (f *Follower) is(t *testing.T, version, problem string) {
	t.Helper()
	f.showProblems(nil)
	got, said := "none", f.o.Guard.Status().GetProblem()
	if d := f.o.Guard.Document(); d != nil {
		got = d.Version.ID + " " + d.Version.String()
	}
	if got != version || !strings.Contains(said, problem) || problem == "" && said != "" {
		t.Errorf("it has %s and says %q; want %s and %q", got, said, version, problem)
	}
	if ready := f.Ready(t.Context()) == nil; ready == (version == "none") {
		t.Errorf("ready is %t with %s", ready, version)
	}
}

func TestOnlyNewerVersionsOfTheFileAreTaken(t *testing.T) {
	dir := t.TempDir()
	f := open(t, dir)
	f.is(t, "none", "no such file")
	for _, step := range []struct {
		file             []byte
		version, problem string
	}{
		{[]byte{}, "none", "cannot be read"},
		{export("", 0, 0), " 0.0", ""},
		{export("x", 1, 5), "x 1.5", ""},
		{export("x", 1, 4), "x 1.5", ErrOlder.Msg},
		{export("", 0, 0), "x 1.5", ErrOlder.Msg},
		{export("y", 9, 9), "x 1.5", ErrOtherID.Msg},
		{bytes.Replace(export("x", 1, 6), []byte(`:6`), []byte(`:7`), 1), "x 1.5", "checksum"},
		{export("x", 1, 6)[:90], "x 1.5", "cannot be read"},
		{append([]byte("\ufeff"), bytes.ReplaceAll(export("x", 2, 1), []byte(","), []byte(",\r\n  "))...), "x 2.1", ""},
	} {
		put(t, f.o.Section.File, step.file)
		f.readFile()
		f.is(t, step.version, step.problem)
	}
	put(t, f.o.Section.File, export("x", 1, 5))
	open(t, dir).is(t, "x 2.1", ErrOlder.Msg)
}

func TestADamagedCopyIsOnlyReplacedByAccounts(t *testing.T) {
	dir := t.TempDir()
	put(t, filepath.Join(dir, "export"), export("x", 1, 1))
	put(t, open(t, dir).o.Copy, []byte("{"))
	put(t, filepath.Join(dir, "export"), export("", 0, 0))
	f := open(t, dir)
	f.is(t, "none", ErrCopyDamaged.Msg)
	put(t, f.o.Section.File, export("x", 1, 2))
	f.readFile()
	f.is(t, "x 1.2", "")
}
