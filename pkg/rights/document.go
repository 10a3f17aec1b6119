package rights

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	// MaxDocument bounds an encoded document, so that it fits into one gRPC message.
	MaxDocument = 4 << 20

	format = 1
)

// Version names one state of a cluster's document.
type Version struct {
	// ID is chosen at random with the first version, and tells the documents of different clusters apart.
	ID string `json:"id"`
	// Epoch is the epoch of the leader that made the version; Counter grows with each change.
	Epoch   uint64 `json:"epoch"`
	Counter uint64 `json:"counter"`
}

// Compare orders two versions of one ID: it is negative if v is older.
func (v Version) Compare(other Version) int {
	return cmp.Or(cmp.Compare(v.Epoch, other.Epoch), cmp.Compare(v.Counter, other.Counter))
}

// Document holds all accounts of a cluster. One that others can see is never changed: Change makes the next.
type Document struct {
	Version Version `json:"version"`
	// Home is the broker group that takes changes. Its epoch plus EpochBase is the epoch of the versions which it
	// makes, so that these go on growing after an import into another group.
	Home      string `json:"home,omitempty"`
	EpochBase uint64 `json:"epochBase,omitempty"`
	// Accounts are sorted by name.
	Accounts []Account `json:"accounts"`
}

type encoded struct {
	Format int `json:"format"`
	*Document
}

// Encode returns the document as JSON.
func (d *Document) Encode() []byte {
	data, _ := json.Marshal(encoded{format, d}) // Only a time beyond the year 9999 fails, and Change refuses that.
	return data
}

// Decode reads what Encode wrote. Anything that it does not understand is ErrDamaged, since it might be a restriction.
func Decode(data []byte) (*Document, error) {
	if len(data) > MaxDocument {
		return nil, ErrTooLarge.With("bytes", len(data))
	}
	e := encoded{Document: new(Document)}
	in := json.NewDecoder(bytes.NewReader(data))
	in.DisallowUnknownFields()
	if err := in.Decode(&e); err != nil {
		return nil, ErrDamaged.Wrap(err)
	}
	if len(bytes.TrimSpace(data[in.InputOffset():])) > 0 {
		return nil, ErrDamaged.WithMsg("the rights document has text after its end").With("offset", in.InputOffset())
	}
	if e.Format != format {
		return nil, ErrDamaged.WithMsg("the rights document has format %d, and this program reads format %d", e.Format, format)
	}
	if err := e.normalize(); err != nil {
		return nil, ErrDamaged.Wrap(err)
	}
	return e.Document, nil
}

// Change returns a copy to which edit was applied, with the same version, and whether it differs. The copy is valid,
// within MaxDocument, and has an admin if d has one.
func (d *Document) Change(edit func(*Document) error) (next *Document, changed bool, err error) {
	next = &Document{Version: d.Version, Home: d.Home, EpochBase: d.EpochBase, Accounts: slices.Clone(d.Accounts)}
	for i := range next.Accounts {
		a := &next.Accounts[i]
		a.Certificates, a.Rules = slices.Clone(a.Certificates), slices.Clone(a.Rules)
	}
	if err := edit(next); err != nil {
		return nil, false, err
	}
	if err := next.normalize(); err != nil {
		return nil, false, err
	}
	if d.hasAdmin() && !next.hasAdmin() {
		return nil, false, ErrLastAdmin
	}
	data := next.Encode()
	if len(data) > MaxDocument-1024 { // The version, which the caller sets, needs room too.
		return nil, false, ErrTooLarge.With("bytes", len(data))
	}
	return next, !bytes.Equal(data, d.Encode()), nil
}

func (d *Document) search(name string) (int, bool) {
	return slices.BinarySearchFunc(d.Accounts, name, func(a Account, name string) int { return strings.Compare(a.Name, name) })
}

// Account returns the account of this name, or ErrNoAccount. The pointer is valid until the next Add or Remove.
func (d *Document) Account(name string) (*Account, error) {
	i, found := d.search(name)
	if !found {
		return nil, ErrNoAccount.With("account", name)
	}
	return &d.Accounts[i], nil
}

// Add inserts an account, or fails with ErrAccountExists.
func (d *Document) Add(a Account) error {
	i, found := d.search(a.Name)
	if found {
		return ErrAccountExists.With("account", a.Name)
	}
	d.Accounts = slices.Insert(d.Accounts, i, a)
	return nil
}

// Remove deletes an account with its rules, and reports whether there was one.
func (d *Document) Remove(name string) bool {
	i, found := d.search(name)
	if found {
		d.Accounts = slices.Delete(d.Accounts, i, i+1)
	}
	return found
}

// Expire removes the old secrets whose overlap has ended.
func (d *Document) Expire(now time.Time) {
	for i := range d.Accounts {
		if a := &d.Accounts[i]; !a.OldUntil.IsZero() && !now.Before(a.OldUntil) {
			a.OldSecret, a.OldUntil = nil, time.Time{}
		}
	}
}

// Reseal seals with the first key each secret that another of the keys has sealed.
func (d *Document) Reseal(keys *Keys) {
	for i := range d.Accounts {
		a := &d.Accounts[i]
		a.Secret, a.OldSecret = keys.reseal(a.Name, a.Secret), keys.reseal(a.Name, a.OldSecret)
	}
}

func (d *Document) hasAdmin() bool {
	return slices.ContainsFunc(d.Accounts, func(a Account) bool {
		return a.Super && !a.Disabled && (len(a.Secret) > 0 || len(a.Certificates) > 0)
	})
}

// normalize sorts the accounts and checks them.
func (d *Document) normalize() error {
	if d.Accounts == nil {
		d.Accounts = []Account{}
	}
	slices.SortFunc(d.Accounts, func(a, b Account) int { return strings.Compare(a.Name, b.Name) })
	owners := map[string]string{}
	for i := range d.Accounts {
		a := &d.Accounts[i]
		if err := a.validate(); err != nil {
			return err
		}
		if i > 0 && d.Accounts[i-1].Name == a.Name {
			return ErrAccountExists.With("account", a.Name)
		}
		if _, err := a.OldUntil.MarshalJSON(); err != nil {
			return errdefs.Invalid("overlap", "the old secret of %s ends after the year 9999", a.Name)
		}
		for _, name := range a.Certificates {
			if owner, taken := owners[name]; taken || name == "" {
				return errdefs.Invalid("certificates", "the name %q of %s is empty, or belongs to %q", name, a.Name, owner).
					WithRemedy("give each certificate name to one account, once")
			}
			owners[name] = a.Name
		}
	}
	return nil
}
