package playground

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/vfs"
)

const (
	// RightsDir has the cluster key and the admin's secret, beside the folders of the nodes.
	RightsDir = "rights"
	// Admin is the account that a playground with rights makes.
	Admin = "admin"
)

type rightsSection struct {
	Mode    string   `yaml:"mode"`
	KeyFile string   `yaml:"keyFile"`
	File    string   `yaml:"file,omitempty"`
	Source  []string `yaml:"source,omitempty"`
}

// KeyFile returns where the cluster key is.
func (p *Playground) KeyFile() string { return filepath.Join(p.Dir, RightsDir, "cluster.key") }

// rightsSection is nil where rights are off.
func (p *Playground) rightsSection() *rightsSection {
	if !p.Rights {
		return nil
	}
	s := &rightsSection{Mode: authz.Enforce, KeyFile: p.KeyFile()}
	if len(p.ConfigSyncs) == 0 {
		s.File = filepath.Join(p.Dir, RightsDir, "rights.json")
	}
	return s
}

// prepareRights makes the key and the admin's secret, or reuses them from the last run.
func (p *Playground) prepareRights() error {
	if err := os.MkdirAll(filepath.Join(p.Dir, RightsDir), vfs.PrivateDirMode); err != nil {
		return fmt.Errorf("make a folder for the cluster key: %w", err)
	}
	key, err := keep(p.KeyFile(), []byte(rights.NewKey()+"\n"))
	if err != nil {
		return err
	}
	keys, err := rights.ParseKeys(key)
	if err != nil {
		return err
	}
	secret, err := keep(filepath.Join(p.Dir, RightsDir, Admin+".secret"), []byte(rights.NewSecret()+"\n"))
	p.Secret, p.Client.Credentials = strings.TrimSpace(string(secret)), authz.Root(keys)
	if file := p.rightsSection().File; err == nil && file != "" {
		admin := rights.Account{Name: Admin, Super: true}
		admin.SetSecret(keys, p.Secret, false, time.Time{})
		d := &rights.Document{Version: rights.Version{ID: "playground", Counter: 1}, Accounts: []rights.Account{admin}}
		_, err = keep(file, d.EncodeFile())
	}
	return err
}

// keep returns what a file has, and gives it this content if it does not exist.
func keep(name string, content []byte) ([]byte, error) {
	if data, err := os.ReadFile(name); !errors.Is(err, fs.ErrNotExist) {
		return data, err
	}
	return content, os.WriteFile(name, content, vfs.PrivateFileMode)
}

// awaitAdmin makes the admin, also where it was changed in the last run, and waits until all processes know it.
func (p *Playground) awaitAdmin(ctx context.Context, c *config.Client) error {
	create := &configsyncv1.CreateAccount{Account: &config.Account{Super: true}, Secret: p.Secret, SkipExisting: true}
	secret := &configsyncv1.SetSecret{Secret: p.Secret}
	update := &configsyncv1.UpdateAccount{Super: new(true), Disabled: new(false)}
	changes := []*config.RightsChange{
		{Account: Admin, Change: &configsyncv1.RightsChange_Create{Create: create}},
		{Account: Admin, Change: &configsyncv1.RightsChange_SetSecret{SetSecret: secret}},
		{Account: Admin, Change: &configsyncv1.RightsChange_Update{Update: update}},
	}
	resp, err := c.Rights().Change(ctx, &configsyncv1.ChangeRightsRequest{Changes: changes})
	if err != nil {
		return fmt.Errorf("create the account %s: %w", Admin, err)
	}
	return p.await(ctx, "not all processes had the accounts in time", func(string) (string, error) {
		for _, n := range p.services() {
			said, _ := c.Rights().Process(ctx, n.Listen, false) // without an answer it is asked again
			if st := said.GetStatus(); st.GetDocumentId() == "" || st.GetCounter() < resp.GetVersion().GetCounter() {
				return "not all processes have the accounts yet", nil
			}
		}
		return "", nil
	})
}
