package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/shape"
	"github.com/tandemlog/tandem/services/storage/internal/failover/statefile"
)

// adoptCommand is `storage adopt`. It is no key of the configuration: one that stays there would let every wrong folder pass.
func adoptCommand() service.Command[Config] {
	return service.Command[Config]{
		Name: "adopt",
		Summary: "Assigns the data directory of a stopped node to the broker group in the configuration. Run it " +
			"once on each node after you change brokerClusterName or brokerName, or when the error of a start names " +
			"this command.",
		Run: func(_ context.Context, c *Config, args []string, out io.Writer) error {
			return runAdopt(vfs.OS(), c, args, out)
		},
	}
}

func runAdopt(fsys vfs.FS, c *Config, args []string, out io.Writer) error {
	if len(args) > 0 {
		return errdefs.Invalid("adopt", "takes no arguments; flags such as -config FILE go before the command")
	}
	dir, now := c.StorePathRootDir, statefile.BrokerGroup{Cluster: c.BrokerClusterName, Name: c.BrokerName}
	was, err := statefile.ReassignFolder(fsys, dir, now)
	switch {
	case err != nil:
		return fmt.Errorf("storePathRootDir %s: %w", dir, err)
	case was == statefile.BrokerGroup{}:
		passed, err := adoptForm(fsys, dir)
		if err != nil {
			return fmt.Errorf("storePathRootDir %s: %w", dir, err)
		}
		if passed != "" {
			_, err = fmt.Fprintf(out, "%s is opened by the next start, though its form is one that is refused (%s)\n", dir, passed)
			return err
		}
		_, err = fmt.Fprintf(out, "%s belongs to no broker yet: the first storage that starts there takes it\n", dir)
		return err
	case was == now:
		_, err = fmt.Fprintf(out, "%s is that of %v already\n", dir, now)
	default:
		_, err = fmt.Fprintf(out, "%s was that of %v, and is that of %v now\n", dir, was, now)
	}
	return err
}

// adoptForm records that an operator accepts the folder's form. It returns why that form was refused before, or "".
func adoptForm(fsys vfs.FS, dir string) (reason string, err error) {
	found, err := shape.Store(fsys, dir)
	if err != nil {
		return "", err
	}
	e := found.Adoptable()
	if e == nil {
		return "", found.Err()
	}
	lock, err := durable.Lock(fsys, filepath.Join(dir, "lock"))
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	name := filepath.Join(dir, filepath.FromSlash(shape.AdoptedFile))
	if err := durable.MkdirAll(fsys, filepath.Dir(name)); err != nil {
		return "", err
	}
	return e.Reason, durable.WriteFile(fsys, name, []byte(e.Reason+"\n"))
}
