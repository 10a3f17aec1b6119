package access

import (
	"crypto/subtle"
	"slices"

	"github.com/tandemlog/tandem/pkg/rights"
)

// Credential is the secret or the token that a request has shown. It never changes. Without either, the request was
// signed with a secret that its account does not have.
type Credential struct {
	secret []byte
	token  string
}

// NamedAccount returns the caller's account, even if its secret is wrong. It returns "" unless that account is enabled,
// so a caller cannot make up names.
func (c Caller) NamedAccount() string {
	if name := c.Name(); name != "" || c.accessKey == "" {
		return name
	}
	if id, err := c.gate.Snapshot().ByName(c.accessKey); err == nil {
		return id.Name()
	}
	return ""
}

// Credential returns what the caller has shown, or nil if it has named no account.
func (c Caller) Credential() *Credential {
	if c.accessKey == "" {
		return nil
	}
	return new(c.credential)
}

// Shows reports whether Credential would return an equal value. It allocates nothing.
func (c Caller) Shows(known *Credential) bool {
	if known == nil || c.accessKey == "" {
		return known == nil && c.accessKey == ""
	}
	return subtle.ConstantTimeCompare(known.secret, c.credential.secret) == 1 && sameText(known.token, c.credential.token)
}

// sameText takes a time that depends only on the lengths.
func sameText(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// Judge reports whether an account accepts the credential, and whether it does so only until its rotation is finished.
func (c *Credential) Judge(accounts *rights.Snapshot, account string) (valid, previous bool) {
	id, err := accounts.ByName(account)
	if err != nil { // The cluster key belongs to no account.
		_, err = accounts.ByToken(c.token)
		return err == nil, false
	}
	i := slices.IndexFunc(id.Secrets(), func(secret []byte) bool {
		if c.token != "" {
			return sameText(rights.Token(account, string(secret)), c.token)
		}
		return subtle.ConstantTimeCompare(secret, c.secret) == 1
	})
	return i >= 0, i > 0
}
