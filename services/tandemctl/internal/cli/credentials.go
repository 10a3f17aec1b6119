package cli

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/textfile"
)

// A secret has no flag: other users of a machine see command lines.
const (
	accountVar = "TANDEMCTL_ACCOUNT"
	secretVar  = "TANDEMCTL_SECRET"
	keyFileVar = "TANDEMCTL_KEY_FILE"
)

// installedKeyFile is where the installation guides put the cluster key.
const installedKeyFile = "/etc/tandem/cluster.key"

// callsNoCluster annotates a command that needs no credentials, so that wrong ones do not stop it.
var callsNoCluster = map[string]string{"credentials": "none"}

func (a *app) credentialsFlag(root *cobra.Command) {
	root.PersistentFlags().StringVar(&a.keyFile, "key-file", "", "act as root with the cluster key in this `file` (env "+
		keyFileVar+", default "+installedKeyFile+" if you may read it); for an account, set "+accountVar+" and "+secretVar)
}

// identify chooses the credentials: --key-file, else the account of the environment, else its key file, else the
// key of this machine if the user may read it.
func (a *app) identify(cmd *cobra.Command) error {
	// An environment file with Windows line ends leaves a carriage return.
	account, secret := strings.TrimSpace(a.env(accountVar)), strings.TrimRight(a.env(secretVar), "\r\n")
	keyFile := cmp.Or(a.keyFile, strings.TrimSpace(a.env(keyFileVar)))
	switch {
	case cmd.Annotations["credentials"] != "":
	case a.keyFile == "" && account+secret != "":
		if account == "" || secret == "" {
			return usagef("only one of %s and %s is set", accountVar, secretVar)
		}
		if rights.CheckName(account) != nil { // it is not shown: the two may be swapped
			return usagef("%s is not the name of an account", accountVar)
		}
		a.credentials = authz.Account(account, secret)
	case keyFile != "":
		return a.actAsRoot(keyFile)
	case a.machineKeyFile != "":
		err := a.actAsRoot(a.machineKeyFile)
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
			return err
		}
	}
	return nil
}

func (a *app) actAsRoot(keyFile string) error {
	keys, err := authz.ReadKeys(keyFile)
	if e := errdefs.As(err); e != nil {
		return wrapUsage(e.WithField("the key file " + keyFile))
	}
	a.credentials = authz.Root(keys)
	return nil
}

// readLimited reads a file, or for "-" the standard input.
func (a *app) readLimited(name string, limit int64) ([]byte, error) {
	from := a.in
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return nil, usagef("cannot read %s: %v", name, pathless(err))
		}
		defer func() { _ = file.Close() }() // it was only read
		from = file
	}
	data, err := io.ReadAll(io.LimitReader(from, limit+1))
	if err != nil {
		return nil, usagef("cannot read %s: %v", name, pathless(err))
	}
	if int64(len(data)) > limit {
		return nil, usagef("%s has more than %d bytes", name, limit)
	}
	return data, nil
}

func pathless(err error) error {
	if e := (*fs.PathError)(nil); errors.As(err, &e) {
		return e.Err
	}
	return err
}

// secretFrom returns the only line of a file, or without a file a new secret.
func (a *app) secretFrom(file string) (string, error) {
	if file == "" {
		return rights.NewSecret(), nil
	}
	data, err := a.readLimited(file, 4096)
	if err != nil {
		return "", err
	}
	text, err := textfile.Decode(data)
	secret := strings.TrimRight(text, "\n")
	switch {
	case err != nil:
		return "", usagef("--secret-file %s: %v", file, err)
	case secret == "" || strings.Contains(secret, "\n"):
		return "", usagef("--secret-file %s must have the secret as its only line", file)
	case secret != strings.TrimSpace(secret):
		return "", usagef("the secret in --secret-file %s begins or ends with white space; remove that", file)
	case secret != strings.ToValidUTF8(secret, ""):
		return "", usagef("--secret-file %s is not UTF-8", file)
	}
	return secret, nil
}
