package rights

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/textfile"
)

const keySize = 32

// Keys are the keys of a cluster. The first is used, and all are accepted, so that they can be rotated node by node.
type Keys struct{ list []key }

// key has the values that are derived from one cluster key.
type key struct {
	id         string
	node, root string // tokens
	seal       cipher.AEAD
}

// NewKey returns a random cluster key, as a line of a key file.
func NewKey() string {
	var raw [keySize]byte
	_, _ = rand.Read(raw[:]) // It never fails.
	return hex.EncodeToString(raw[:])
}

// NewSecret returns a random secret for an account.
func NewSecret() string { return rand.Text() }

// ParseKeys reads a key file: a key of 32 bytes on each line, in hex or base64. It skips empty lines and those that
// begin with "#". Its errors quote nothing from the file.
func ParseKeys(file []byte) (*Keys, error) {
	const remedy = "copy the cluster's key there; for a new cluster, make one with tandemctl rights keygen"
	text, err := textfile.Decode(file)
	if err != nil {
		return nil, errdefs.Invalid("rights.keyFile", "cannot be read").Wrap(err)
	}
	keys := new(Keys)
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		raw, err := hex.DecodeString(line)
		if err != nil {
			raw, err = base64.StdEncoding.DecodeString(line)
		}
		if err != nil || len(raw) != keySize {
			return nil, errdefs.Invalid("rights.keyFile", "line %d is not %d bytes in hex or base64", i+1, keySize).WithRemedy(remedy)
		}
		keys.list = append(keys.list, derive(raw))
	}
	if len(keys.list) == 0 {
		return nil, errdefs.Invalid("rights.keyFile", "the file has no key").WithRemedy(remedy)
	}
	return keys, nil
}

// derive cannot fail: the functions that it calls refuse only other sizes.
func derive(raw []byte) key {
	value := func(purpose string) []byte {
		out, _ := hkdf.Key(sha256.New, raw, nil, "tandem "+purpose, keySize)
		return out
	}
	block, _ := aes.NewCipher(value("seal"))
	seal, _ := cipher.NewGCMWithRandomNonce(block)
	return key{
		id:   hex.EncodeToString(value("id")[:4]),
		node: NodeName + ":" + hex.EncodeToString(value("node")),
		root: RootName + ":" + hex.EncodeToString(value("root")),
		seal: seal,
	}
}

// Token returns what a client of Tandem's own gRPC sends after "authorization: Bearer ". It does not reveal the
// secret, but whoever has it can act as the account.
func Token(account, secret string) string {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte("tandem token 1"))
	return account + ":" + hex.EncodeToString(mac.Sum(nil))
}

// NodeToken is the token of the cluster's processes.
func (k *Keys) NodeToken() string { return k.list[0].node }

// RootToken is the token of an operator who holds the key.
func (k *Keys) RootToken() string { return k.list[0].root }

// IDs are short public names of the keys, by which an operator sees who has which.
func (k *Keys) IDs() []string {
	ids := make([]string, len(k.list))
	for i, one := range k.list {
		ids[i] = one.id
	}
	return ids
}

// Format prints the IDs whatever the verb, so that no log shows a key.
func (k Keys) Format(f fmt.State, _ rune) { _, _ = fmt.Fprint(f, k.IDs()) }

// Seal encrypts a secret with AES-256-GCM. The result opens only for this account.
func (k *Keys) Seal(account, secret string) []byte {
	return k.list[0].seal.Seal(nil, nil, []byte(secret), []byte(account))
}

// Unseal opens what one of the keys has sealed for this account.
func (k *Keys) Unseal(account string, sealed []byte) (secret string, ok bool) {
	secret, index := k.open(account, sealed)
	return secret, index >= 0
}

func (k *Keys) open(account string, sealed []byte) (secret string, index int) {
	for i, one := range k.list {
		if plain, err := one.seal.Open(nil, nil, sealed, []byte(account)); err == nil {
			return string(plain), i
		}
	}
	return "", -1
}

func (k *Keys) reseal(account string, sealed []byte) []byte {
	if secret, index := k.open(account, sealed); index > 0 {
		return k.Seal(account, secret)
	}
	return sealed
}

// sameToken compares in a time that does not depend on where the tokens differ.
func sameToken(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
