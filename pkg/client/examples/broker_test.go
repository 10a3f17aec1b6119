//go:build unix

package examples_test

import (
	"log"
	"os"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/services/broker/brokertest"
)

// broker serves all examples. An application takes the addresses from its configuration.
var broker brokertest.Broker

func TestMain(m *testing.M) {
	process := &wholeProcess{}
	broker = brokertest.Start(process)
	m.Run()
	for _, cleanup := range slices.Backward(process.cleanups) {
		cleanup()
	}
}

// wholeProcess stands for a test, which an example does not have.
type wholeProcess struct {
	testing.TB
	cleanups []func()
}

func (p *wholeProcess) Helper()           {}
func (p *wholeProcess) Failed() bool      { return false }
func (p *wholeProcess) Cleanup(f func())  { p.cleanups = append(p.cleanups, f) }
func (p *wholeProcess) Error(args ...any) { log.Fatal(args...) }
func (p *wholeProcess) Fatal(args ...any) { log.Fatal(args...) }

func (p *wholeProcess) TempDir() string {
	dir, err := os.MkdirTemp("", "tandem-examples-")
	if err != nil {
		log.Fatal(err)
	}
	p.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}
