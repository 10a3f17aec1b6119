//go:build unix

package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

// wantNoBits fails for each file or directory at or below path that has one of the permission bits.
func wantNoBits(t *testing.T, path string, bits fs.FileMode) {
	t.Helper()
	testkit.Must(t, filepath.Walk(path, func(name string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode()&bits != 0 {
			t.Errorf("%s has the mode %v", name, info.Mode())
		}
		return err
	}))
}

func TestAnExportMakesAnOpenFilePrivate(t *testing.T) {
	s := clienttest.Start(t, clienttest.Options{})
	s.SetLog(100, []byte("abc"))
	file := filepath.Join(t.TempDir(), "open")
	link := file + ".link"
	testkit.Must(t, os.Symlink(file, link))
	for _, export := range []func(){
		func() { ctl(t, s.Addr(), "", "range", "--from", "101", "--file", file, "--force") },
		func() { testkit.Must(t, replaceFile(file, []byte("accounts"))) },
		func() { testkit.Must(t, replaceFile(link, []byte("accounts"))) },
	} {
		testkit.Must(t, os.WriteFile(file, nil, 0o644))
		testkit.Must(t, os.Chmod(file, 0o644))
		export()
		wantNoBits(t, file, 0o077)
	}
}

// It shows something only under the usual umask 022.
func TestOtherUsersReadNoCopyOfTheData(t *testing.T) {
	t.Parallel()
	s, dir := securedStage(t, programtest.BinDir(t, "broker")), t.TempDir()
	g := s.groups[0]
	s.must(g.AddProxy(t.Context(), g.Nodes[0]))
	s = s.at(g.Nodes[0].ProxyAddr)
	s.topic("orders")
	s.put(0, &client.Message{Topic: "orders", Keys: []string{"order-17"}, Body: []byte("an order")})
	s.kill(0, 1, "billing", "orders")
	root := " --key-file " + g.KeyFile()
	s.run("status --wait"+root, exitOK)
	for name, command := range map[string]string{
		"backup": "backup", "tables": "config export --dir", "tables.json": "config export --file",
		"accounts": "rights export", "log": "range --from 0 --file", "dead": "dlq export -g billing --all --file",
	} {
		s.run(command+" "+filepath.Join(dir, name)+root, exitOK)
		wantNoBits(t, filepath.Join(dir, name), 0o077)
	}
	s.run("restore "+dir+"/backup "+dir+"/restored", exitOK)
	wantNoBits(t, dir+"/restored", 0o027)
	wantNoBits(t, filepath.Join(g.Nodes[0].Dir, "commitlog"), 0o027)
}
