package cli

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/pemfile"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// podAccount is the folder in which a pod finds the token, the namespace and the CA of its ServiceAccount.
const podAccount = "/var/run/secrets/kubernetes.io/serviceaccount"

func (a *app) keygenCommand() *cobra.Command {
	var keep, group bool
	var secret string
	cmd := &cobra.Command{
		Use:   "keygen [FILE]",
		Short: "Make a cluster key for rights.keyFile",
		Long: "Write a new cluster key to FILE, which must not exist, or to stdout. All processes of a cluster get\n" +
			"the same key. Whoever has it may do everything, and without it the saved secrets cannot be read.",
		Example: "  tandemctl rights keygen cluster.key\n" +
			"  tandemctl rights keygen >> cluster.key   # the first step of a rotation",
		Args: atMostOneFile, Annotations: callsNoCluster,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch toFile := len(args) > 0 && args[0] != "-"; {
			case !toFile && (keep || group):
				return usagef("--if-missing and --group-readable need a FILE")
			case secret != "" && len(args) > 0:
				return usagef("name either a FILE or --kubernetes-secret")
			case secret != "":
				return a.createKeySecret(cmd.Context(), podAccount, secret)
			case toFile:
				return a.writeKey(args[0], keep, group)
			}
			say(a.out, rights.NewKey())
			return nil
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&keep, "if-missing", false, "keep the cluster key that FILE already has, and succeed")
	flags.BoolVar(&group, "group-readable", false, "let the group of the new FILE read it, and not only its owner")
	flags.StringVar(&secret, "kubernetes-secret", "",
		"in a pod, create the Secret of this `name` with a new cluster key, unless it exists")
	return cmd
}

func (a *app) writeKey(name string, keep, group bool) error {
	mode := vfs.PrivateFileMode
	if group {
		mode = vfs.FileMode
	}
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	switch {
	case errors.Is(err, fs.ErrExist) && keep:
		if _, err := authz.ReadKeys(name); err != nil {
			return usagef("%s exists, and is no key file: %v", name, err)
		}
		sayf(a.out, "Kept the cluster key in %s.\n", name)
		return nil
	case errors.Is(err, fs.ErrExist):
		return usagef("%s exists, and a key that is in use must not be lost; name another file", name)
	case err != nil:
		return usagef("cannot write %s: %v", name, pathless(err))
	}
	_, err = file.WriteString(rights.NewKey() + "\n")
	if err = cmp.Or(err, file.Sync(), file.Close(), vfs.OS().SyncDir(filepath.Dir(name))); err == nil {
		sayf(a.out, "Wrote a cluster key to %s. Keep it outside the data folders and their backups.\n", name)
	}
	return err
}

// createKeySecret needs only the permission to create Secrets, so it can neither read nor replace a key.
func (a *app) createKeySecret(ctx context.Context, account, name string) error {
	token, errToken := os.ReadFile(filepath.Join(account, "token"))
	namespace, errNamespace := os.ReadFile(filepath.Join(account, "namespace"))
	roots, errCA := pemfile.Pool(filepath.Join(account, "ca.crt"))
	if err := cmp.Or(errToken, errNamespace, errCA); err != nil {
		return usagef("--kubernetes-secret works only in a pod that has the token of its ServiceAccount: %v", err)
	}
	body, _ := json.Marshal(map[string]map[string]string{ // Strings cannot fail.
		"metadata": {"name": name}, "stringData": {"cluster.key": rights.NewKey() + "\n"},
	})
	url := fmt.Sprintf("https://%s/api/v1/namespaces/%s/secrets",
		net.JoinHostPort(a.env("KUBERNETES_SERVICE_HOST"), a.env("KUBERNETES_SERVICE_PORT")), namespace)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+string(token))
	request.Header.Set("Content-Type", "application/json")
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	response, err := (&http.Client{Transport: transport, Timeout: time.Minute}).Do(request)
	if err != nil {
		return fmt.Errorf("cannot create the Secret %s: %w", name, err)
	}
	defer response.Body.Close() //nolint:errcheck // only read
	switch response.StatusCode {
	case http.StatusCreated:
		sayf(a.out, "Created the Secret %s with a new cluster key.\n", name)
	case http.StatusConflict:
		sayf(a.out, "Kept the Secret %s.\n", name)
	default:
		var status struct {
			Message string `json:"message"`
		}
		_ = json.NewDecoder(response.Body).Decode(&status) // Without a message, the status says enough.
		return fmt.Errorf("cannot create the Secret %s: %s: %s", name, response.Status, status.Message)
	}
	return nil
}
