package authz

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"strings"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/identity"
	"github.com/tandemlog/tandem/pkg/nearest"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// Values of rights.mode.
const (
	Off       = "off"       // no caller is checked
	Protected = "protected" // only the built-in rules hold
	Audit     = "audit"     // the built-in rules hold; other denials are logged, and the calls are served
	Enforce   = "enforce"   // denied calls fail
)

// Section is `rights` in the configuration of a service. It holds no secret.
type Section struct {
	Mode           string   `yaml:"mode"`
	KeyFile        string   `yaml:"keyFile"`
	OpenTo         []string `yaml:"openTo"`
	Home           []string `yaml:"home"`
	Source         []string `yaml:"source"`
	File           string   `yaml:"file"`
	AuditFile      string   `yaml:"auditFile"`
	AllowPlainText bool     `yaml:"allowPlainText"`
}

// DefaultSection has the mode Protected.
func DefaultSection() Section { return Section{Mode: Protected} }

// WithDocs returns the descriptions of a service's keys together with the descriptions of its Section's keys.
func WithDocs(docs map[string]string) map[string]string {
	all := map[string]string{
		"rights.mode": "Who may call. With protected, applications in private networks need no credentials, while " +
			"nodes and administrators need the cluster key. With enforce, every call needs a right in the ACLs. With " +
			"audit, an application's call that lacks one is logged, and served as with protected. With off, every " +
			"caller may do everything.",
		"rights.openTo": "IP addresses or ranges, such as 203.0.113.0/24, from which callers without credentials are " +
			"served, in addition to private ranges and this machine's subnets.",
		"rights.keyFile": "The file with the cluster key, which `tandemctl rights keygen` makes. All processes of " +
			"a cluster need the same cluster key. The file is read again when it changes. Without it, only this " +
			"machine may administer the process or replicate from it.",
		"rights.home": "The config sync addresses of the broker group in which accounts are changed. Other broker " +
			"groups copy the accounts from there. If it is empty, this node's broker group keeps the accounts. Only " +
			"config sync reads this setting.",
		"rights.source": "The config sync addresses from which this process gets the accounts. If it is empty, the " +
			"process asks the config sync nodes that it already uses. A ledger, and a storage without config sync, " +
			"need this setting or `rights.file`.",
		"rights.file": "A file of accounts that `tandemctl rights export` has written. It is for a process that " +
			"has no config sync node to get the accounts from.",
		"rights.auditFile": "The file to which the audit log is appended, as lines of JSON. It records changes, " +
			"even without ACLs, and with ACLs also other administrative calls and denials. If it is empty, these " +
			"lines go to the log of the process, whatever its level.",
		"rights.allowPlainText": "If true, ACLs may be on without TLS on an address that other machines reach. " +
			"Anyone who can read the network traffic can then read access tokens.",
	}
	maps.Copy(all, docs)
	return all
}

// On reports whether there are accounts and ACLs.
func (s *Section) On() bool { return s.Mode == Audit || s.Mode == Enforce }

// Validate checks the keys and reads the key file from fsys; nil: from the system. Tokens travel to or from the
// addresses, by TLS if encrypted is set. The error names the key.
func (s *Section) Validate(fsys vfs.FS, encrypted bool, addresses ...string) error {
	s.Mode = cmp.Or(s.Mode, Protected)
	switch {
	case !nearest.Fold(&s.Mode, Off, Protected, Audit, Enforce):
		return errdefs.Invalid("rights.mode", "%q is none of %s, %s, %s, %s", s.Mode, Off, Protected, Audit, Enforce)
	case s.On() && s.KeyFile == "":
		return errdefs.Invalid("rights.keyFile", "is empty; rights.mode %s needs the cluster key", s.Mode).
			WithRemedy("make one with `tandemctl rights keygen`, and give the same to every process")
	case s.File != "" && len(s.Source) > 0:
		return errdefs.Invalid("rights.file", "is set together with rights.source").WithRemedy("keep one of them")
	}
	if err := cmp.Or(checkAddresses("rights.home", s.Home), checkAddresses("rights.source", s.Source)); err != nil {
		return err
	}
	if _, err := rights.ParseSources(s.OpenTo...); err != nil {
		return errdefs.As(err).WithField("rights.openTo")
	}
	if s.KeyFile == "" {
		return nil
	}
	if _, err := s.readKeys(fsys); err != nil || !s.On() {
		return err
	}
	for _, list := range [][]string{addresses, s.Home, s.Source} {
		for _, addr := range list {
			if !encrypted && !s.AllowPlainText && addr != "" && !isLoopback(addr) {
				return errdefs.Invalid("rights.allowPlainText",
					"is not set, and %s is beyond loopback without TLS: whoever reads the network can copy tokens", addr).
					WithRemedy("configure TLS, or set it to true for a network that you trust")
			}
		}
	}
	return nil
}

// Encrypts reports whether a node with these settings sends its token by TLS.
func Encrypts(t grpcx.TLSSection) bool {
	return t.CertFile != "" && !strings.EqualFold(t.Mode, grpcx.TLSAccept)
}

func checkAddresses(key string, addresses []string) error {
	for i, addr := range addresses {
		if err := identity.CheckAddress(fmt.Sprintf("%s[%d]", key, i), addr); err != nil {
			return err
		}
	}
	return nil
}

func isLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback() || strings.EqualFold(host, "localhost")
}

// ReadKeys reads a file of cluster keys.
func ReadKeys(file string) (*rights.Keys, error) { return keysIn(os.ReadFile(file)) } // it may be a pipe

func (s *Section) readKeys(fsys vfs.FS) (*rights.Keys, error) {
	return keysIn(durable.ReadFile(cmp.Or(fsys, vfs.OS()), s.KeyFile))
}

// keysIn takes the result of reading a key file.
func keysIn(data []byte, err error) (*rights.Keys, error) {
	if errors.Is(err, os.ErrNotExist) {
		return nil, errdefs.Invalid("rights.keyFile", "cannot be read").Wrap(err).
			WithRemedy("copy the cluster's key there; for a new cluster, make one with `tandemctl rights keygen FILE`")
	} else if err != nil {
		return nil, errdefs.Invalid("rights.keyFile", "cannot be read").Wrap(err)
	}
	return rights.ParseKeys(data)
}
