package cli

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
)

// fakeProxy acts as a `proxy` binary that is ready when it is asked the second time.
func fakeProxy(c fakeConfig) int {
	if len(c.Storages) != 1 || len(c.ConfigSyncs) != 1 {
		return 2
	}
	var asked atomic.Bool
	ln, err := net.Listen("tcp", c.Telemetry.DebugListen)
	if err == nil {
		err = http.Serve(ln, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if !asked.Swap(true) {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}))
	}
	fmt.Fprintln(os.Stderr, err)
	return 1
}

func TestPlaygroundWithAProxy(t *testing.T) {
	t.Setenv(fakeVar, "run")
	dir := t.TempDir()
	out, errOut, stop := startCtl(t, "", "playground", "--storage-bin", self(t), "--configsync-bin", self(t),
		"--proxy-bin", self(t), "--slaves", "0", "--dir", dir)
	defer stop()
	out.waitFor(t, "Ctrl-C stops everything.")
	b, err := os.ReadFile(filepath.Join(dir, "master", "proxy.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	endpoint := regexp.MustCompile(`^listen: (\S+)`).FindStringSubmatch(string(b))[1]
	programs, err := os.ReadFile(filepath.Join(dir, "master", examplesFile))
	if err != nil || !strings.Contains(out.String(), "  export NAMESRV_ADDR="+endpoint+"\n") {
		t.Errorf("%v\n%s", err, out)
	}
	if strings.Count(string(programs), `("`+endpoint+`"`) != 2 || !strings.Contains(errOut.String(), "proxy is not ready") || stop() != exitOK {
		t.Errorf("%s\n%s", out, errOut)
	}
}

func TestPlaygroundOfBrokersUsage(t *testing.T) {
	for flag, want := range map[string]string{
		"--ledger":                     "does not go with --ledger",
		"--no-proxy":                   "a broker has all three services",
		"--storage-bin=storage":        "goes with --broker-bin",
		"--broker-bin=/does/not/exist": "--broker-bin /does/not/exist is not an executable file",
	} {
		if r := ctl(t, "", "", "playground", "--broker", flag); r.code != exitUsage || !strings.Contains(r.err, want) {
			t.Errorf("%s: %+v", flag, r)
		}
	}
}
