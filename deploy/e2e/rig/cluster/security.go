package cluster

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
)

// Security is how the nodes of a launcher are protected. The zero value is the default of their release.
type Security struct {
	Rights string // rights.mode
	TLS    string // tls.mode. The raw link follows it, and a proxy's own port also takes plain text.
}

// root is the credentials of the harness. They follow a rotation of the cluster key.
type root struct{ keys atomic.Pointer[rights.Keys] }

func (r *root) Token() string { return r.keys.Load().RootToken() }

// Secure makes the key and the certificate that s needs. It holds for each process of a node from its next start, and
// for the clients that are made from now on.
func (l *Launcher) Secure(s Security) error {
	err := os.MkdirAll(l.Dir, 0o755)
	if err == nil && s.Rights != "" && s.Rights != authz.Off && l.Keys() == nil {
		err = l.SetKeys(rights.NewKey())
	}
	if err == nil && s.TLS != "" && l.security.TLS == "" {
		err = MakeCertificate(l.Certificate())
	}
	l.security = s
	for _, n := range l.nodes {
		n.configure()
	}
	return err
}

// KeyFile is the file of the cluster key.
func (l *Launcher) KeyFile() string { return filepath.Join(l.Dir, "cluster.key") }

// Keys returns the cluster keys; nil without a key.
func (l *Launcher) Keys() *rights.Keys { return l.root.keys.Load() }

// SetKeys replaces the key file of all processes. Its first call gives a key to the nodes that are made from now on.
func (l *Launcher) SetKeys(lines ...string) error {
	file, next := []byte(strings.Join(lines, "\n")+"\n"), l.KeyFile()+".new"
	keys, err := rights.ParseKeys(file)
	if err != nil {
		return err
	}
	l.root.keys.Store(keys)
	return errors.Join(os.MkdirAll(l.Dir, 0o755), os.WriteFile(next, file, 0o600), os.Rename(next, l.KeyFile()))
}

// KeySettings are those that give a process the cluster key, if there is one.
func (l *Launcher) KeySettings() []string {
	if l.Keys() == nil {
		return nil
	}
	return []string{"rights.keyFile=" + l.KeyFile()}
}

// Tandemctl returns the words of a command of the tandemctl in bin. It acts as root if there is a cluster key.
func (l *Launcher) Tandemctl(bin string, words ...string) []string {
	if l.Keys() != nil {
		words = append([]string{"--key-file=" + l.KeyFile()}, words...)
	}
	return append([]string{filepath.Join(bin, "tandemctl")}, words...)
}

// Certificate is the PEM file with the certificate of all nodes and its key. The certificate is its own CA.
func (l *Launcher) Certificate() string { return filepath.Join(l.Dir, "node.pem") }

// MakeCertificate writes a self-signed certificate for loopback, and its key, to one file.
func MakeCertificate(file string) error {
	return MakeCertificateUntil(file, time.Now().AddDate(1, 0, 0))
}

// MakeCertificateUntil is MakeCertificate for a certificate that expires at the given time.
func MakeCertificateUntil(file string, end time.Time) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: "tandem-node"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA: true, BasicConstraintsValid: true, NotBefore: time.Now().Add(-time.Hour), NotAfter: end,
	}
	cert, errCert := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	private, errKey := x509.MarshalPKCS8PrivateKey(key)
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	return errors.Join(errCert, errKey, os.WriteFile(file, both, 0o600))
}

// securitySettings are those of one service.
func (l *Launcher) securitySettings(service string) []string {
	all, s, file := l.KeySettings(), l.security, l.Certificate()
	if s.Rights != "" {
		all = append(all, "rights.mode="+s.Rights)
	}
	if s.TLS == "" {
		return all
	}
	all = append(all, "tls.certFile="+file, "tls.keyFile="+file, "tls.caFile="+file)
	switch {
	case service == Proxy && s.TLS == grpcx.TLSAccept:
		return all
	case service == Proxy:
		return append(all, "brokerTls.caFile="+file)
	case service == Storage && s.TLS == grpcx.TLSRequire:
		all = append(all, "ha.tls=require")
	case service == Storage:
		all = append(all, "ha.tls=prefer")
	}
	return append(all, "tls.mode="+s.TLS)
}

// ClientOptions are those with which the harness calls storages: as root, and by TLS where all nodes take that.
func (l *Launcher) ClientOptions(addrs ...string) client.Options {
	o := client.Options{Addresses: addrs}
	if l.Keys() != nil {
		o.Credentials = &l.root
	}
	if mode := l.security.TLS; mode != "" && mode != grpcx.TLSAccept {
		o.TLS.CAFile = l.Certificate()
	}
	return o
}

// ConfigOptions are ClientOptions for config sync nodes.
func (l *Launcher) ConfigOptions(addrs ...string) config.Options {
	o := l.ClientOptions()
	return config.Options{Addresses: addrs, TLS: o.TLS, Credentials: o.Credentials}
}

// Grants makes rules of texts such as "Pub,Sub Topic:orders*".
func Grants(texts ...string) (rules []*config.Rule) {
	for _, text := range texts {
		actions, resource, _ := strings.Cut(text, " ")
		rules = append(rules, &config.Rule{Resource: resource, Actions: strings.Split(actions, ",")})
	}
	return rules
}

// AddAccount creates an account. The other processes have it a moment later.
func (c *Cluster) AddAccount(ctx context.Context, a *config.Account, secret string) error {
	create := &configsyncv1.RightsChange_Create{Create: &configsyncv1.CreateAccount{Account: a, Secret: secret}}
	return c.ChangeRights(ctx, &config.RightsChange{Account: a.GetName(), Change: create})
}

// ChangeRights makes changes of accounts.
func (c *Cluster) ChangeRights(ctx context.Context, changes ...*config.RightsChange) error {
	ctx, cancel := context.WithTimeout(ctx, c.Patience)
	defer cancel()
	_, err := c.Config.Rights().Change(ctx, &configsyncv1.ChangeRightsRequest{Changes: changes})
	return err
}

// AccountInFile gives storages without config sync one account that may do everything, but is not Super, so that each
// call is decided by its rules. It returns the setting for them.
func (l *Launcher) AccountInFile(name, secret string) (setting string, err error) {
	a := rights.Account{Name: name, Rules: []rights.Rule{{Actions: rights.All}}}
	a.SetSecret(l.Keys(), secret, false, time.Time{})
	d := rights.Document{Version: rights.Version{ID: "harness", Counter: 1}, Accounts: []rights.Account{a}}
	file := filepath.Join(l.Dir, "accounts")
	return "rights.file=" + file, os.WriteFile(file, d.EncodeFile(), 0o600)
}
