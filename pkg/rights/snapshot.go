package rights

import (
	"strings"
	"time"
)

// Snapshot is a document made ready for lookups. It never changes, so any goroutine may use it without a lock.
type Snapshot struct {
	keys         *Keys
	document     *Document
	accounts     map[string]*Identity
	certificates map[string]*Identity // nil: the certificate's account is disabled
	anonymous    *Identity            // nil: callers without credentials get routes at most
	secrets      map[string]bool
	unreadable   []string
	until        time.Time // the next end of an overlap; zero: none
}

// Compile unseals the secrets of a document. With a nil document, the snapshot knows only nodes and root, and answers
// all others with ErrNotLoaded; the keys may then be nil too. Old secrets whose overlap has ended are left out.
func Compile(d *Document, keys *Keys) *Snapshot { return compile(d, keys, time.Now()) }

// Outdated reports whether an overlap has ended since the snapshot was compiled.
func (s *Snapshot) Outdated(now time.Time) bool { return !s.until.IsZero() && !now.Before(s.until) }

func compile(d *Document, keys *Keys, now time.Time) *Snapshot {
	s := &Snapshot{keys: keys, document: d, accounts: map[string]*Identity{}, certificates: map[string]*Identity{}}
	if d == nil {
		return s
	}
	s.secrets = make(map[string]bool, len(d.Accounts))
	for i := range d.Accounts {
		a := &d.Accounts[i]
		if a.Disabled {
			for _, name := range a.Certificates {
				s.certificates[name] = nil
			}
			continue
		}
		id, old := IdentityOf(a), a.OldSecret
		switch {
		case a.OldUntil.IsZero():
		case !now.Before(a.OldUntil):
			old = nil
		case s.until.IsZero() || a.OldUntil.Before(s.until):
			s.until = a.OldUntil
		}
		for _, sealed := range [][]byte{a.Secret, old} {
			if secret, ok := keys.Unseal(a.Name, sealed); ok && secret != "" {
				s.secrets[secret] = true
				id.secrets, id.tokens = append(id.secrets, []byte(secret)), append(id.tokens, Token(a.Name, secret))
			}
		}
		if len(a.Secret) > 0 && len(id.secrets) == 0 {
			s.unreadable = append(s.unreadable, a.Name)
		}
		s.accounts[a.Name] = id
		if a.Name == Anonymous && allowsMoreThanRoutes(a.Rules) {
			s.anonymous = id
		}
		for _, name := range a.Certificates {
			s.certificates[name] = id
		}
	}
	return s
}

// Document returns what was compiled, or nil. The caller must not change it.
func (s *Snapshot) Document() *Document { return s.document }

// Unreadable lists the accounts whose secret none of the keys opens. They cannot log in with a secret.
func (s *Snapshot) Unreadable() []string { return s.unreadable }

// IsSecret reports whether an enabled account has this secret. A caller that swaps key and secret sends it as its name.
func (s *Snapshot) IsSecret(text string) bool { return s.secrets[text] }

// ByToken returns whose token this is.
func (s *Snapshot) ByToken(token string) (*Identity, error) {
	name, _, _ := strings.Cut(token, ":")
	if s.keys != nil && (name == NodeName || name == RootName) {
		for _, k := range s.keys.list {
			if sameToken(token, k.node) {
				return Node, nil
			}
			if sameToken(token, k.root) {
				return Root, nil
			}
		}
		return nil, ErrWrongKey
	}
	id, err := s.ByName(name)
	if err != nil {
		return nil, err
	}
	for _, known := range id.tokens {
		if sameToken(token, known) {
			return id, nil
		}
	}
	return nil, ErrBadCredentials
}

// ByName returns an enabled account, and proves nothing: the caller checks a signature with its Secrets, and answers a
// wrong one with ErrBadCredentials.
func (s *Snapshot) ByName(name string) (*Identity, error) {
	if s.document == nil {
		return nil, ErrNotLoaded
	}
	if id := s.accounts[name]; id != nil {
		return id, nil
	}
	return nil, ErrBadCredentials
}

// WithoutToken returns the account of a caller that sent no credentials. The first name in its verified certificate
// that has an account decides; without one it is Anonymous. If that account is disabled, the caller is refused.
// So it is while Anonymous may do nothing but List, because any account may read some things, such as the layout.
func (s *Snapshot) WithoutToken(certificateNames ...string) (*Identity, error) {
	if s.document == nil {
		return nil, ErrNotLoaded
	}
	for _, name := range certificateNames {
		if id, known := s.certificates[name]; id != nil {
			return id, nil
		} else if known {
			return nil, ErrBadCredentials
		}
	}
	if s.anonymous != nil {
		return s.anonymous, nil
	}
	return nil, ErrNoCredentials
}
