package procedures

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// This file has the events and checks of the cluster key.

const (
	// keyFile is on each server, and operatorsKeyFile is in the home folder of the workstation.
	keyFile, operatorsKeyFile = "/etc/tandem/cluster.key", "cluster.key"
	keyFileVariable           = "TANDEMCTL_KEY_FILE"
)

// lacksCredentials matches the refusal without ACLs, and with them.
var lacksCredentials = regexp.MustCompile(`needs the cluster key|no credentials`)

func noteHosts(_ context.Context, s *site) { s.export("HOSTS=" + strings.Join(s.servers(), " ")) }

// demandClosed demands that each server refuses a machine of its own network that has no credentials.
func (s *site) demandClosed(ctx context.Context) {
	var lines []string
	backup := filepath.Join(s.Dir, "without-credentials.tar")
	for _, name := range s.nodes() {
		for _, address := range []string{name + ":8081", name + ":10911"} {
			lines = append(lines, "backup "+backup+" --addr "+address, "topic delete orders --yes --addr "+address)
		}
	}
	for _, name := range s.running(ledgerUnit) {
		lines = append(lines, "ledger purge --before 1 --yes --addr "+name+":20911")
	}
	for _, line := range lines {
		output, err := s.tandemctlWith(ctx, nil, line)
		must.Hold(err != nil && lacksCredentials.MatchString(output),
			"tandemctl %s is not refused for lack of credentials:\n%s", line, output)
	}
	_, err := os.Stat(backup)
	must.Hold(errors.Is(err, os.ErrNotExist), "a refused backup has left a file: %v", err)
}

// administers demands that the operator's workstation is let in.
func administers(line string) func(context.Context, *site) {
	return func(ctx context.Context, s *site) { s.host(workstation).shell(ctx, "tandemctl "+line, 0) }
}
