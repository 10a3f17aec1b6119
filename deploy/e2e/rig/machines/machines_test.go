package machines

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestTheRealMachineGetsNoNetwork(t *testing.T) {
	if _, err := NewNetwork(t.Context(), t.TempDir()); !strings.Contains(fmt.Sprint(err), "use Again first") {
		t.Fatalf("got %v", err)
	}
}

func TestAMachineHasItsOwnNameAndMountsAndCanBeCutOff(t *testing.T) {
	ctx := t.Context()
	if !Isolated() {
		if testing.Short() {
			t.Skip("it needs installed programs, and the right to make namespaces")
		}
		testkit.Must(t, run(Again(ctx, "-test.run", "^"+t.Name()+"$")))
		return
	}
	network, err := NewNetwork(ctx, t.TempDir())
	testkit.Must(t, err)
	machine, err := network.Add(ctx, "mq-0")
	testkit.Must(t, err)

	cmd := machine.Command(ctx, "sh", "-ec", `mount -n -t tmpfs none "$PWD"; uname -n >"$PWD/name"`)
	cmd.Dir = t.TempDir()
	testkit.Must(t, run(cmd))
	if name, err := os.ReadFile(machine.Path(cmd.Dir + "/name")); string(name) != "mq-0\n" {
		t.Errorf("the machine's name is %q, %v", name, err)
	}
	if _, err := os.Stat(cmd.Dir + "/name"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the harness sees the machine's mount: %v", err)
	}

	demandAnswer := func() {
		t.Helper()
		if _, err := net.DialTimeout("tcp", "mq-0:8081", time.Minute); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("got %v, want the machine's refusal", err)
		}
	}
	demandAnswer()
	testkit.Must(t, machine.CutOff(ctx))
	if _, err := net.DialTimeout("tcp", "mq-0:8081", 200*time.Millisecond); !os.IsTimeout(err) {
		t.Errorf("got %v from a machine that is cut off, want silence", err)
	}
	testkit.Must(t, machine.Reconnect(ctx))
	demandAnswer()
}
