package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
)

// exitInterrupted is the exit code when a second signal cuts everything short.
const exitInterrupted = 130

// Main runs the command line of this process and returns its exit code. version is the build's version, or empty.
func Main(version string) int {
	grpcx.PoolBuffers()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	a := &app{
		in: os.Stdin, out: os.Stdout, errOut: os.Stderr, env: os.Getenv,
		hurry: make(chan struct{}), self: os.Args[0], version: version, usualPorts: true, machineKeyFile: installedKeyFile,
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		handleSignals(signals, cancel, a.hurry)
		// What does not listen to the context, such as a read from a terminal, ends here.
		time.AfterFunc(2*time.Second, func() { os.Exit(exitInterrupted) })
	}()
	return a.run(ctx, os.Args[1:])
}

// handleSignals cancels at the first signal and closes hurry at the second. Signals within half a second are one: a terminal or
// timeout(1) may send it to the process and to its group.
func handleSignals(signals <-chan os.Signal, cancel func(), hurry chan<- struct{}) {
	<-signals
	cancel()
	for settled := time.After(500 * time.Millisecond); ; {
		select {
		case <-settled:
			<-signals
			close(hurry)
			return
		case <-signals:
		}
	}
}
