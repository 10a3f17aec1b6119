package rights

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
)

// MaxFile bounds what EncodeFile returns.
const MaxFile = MaxDocument + 128

// EncodeFile returns the document with a checksum, as processes save and send it. See FORMAT.md.
func (d *Document) EncodeFile() []byte {
	data := d.Encode()
	return fmt.Appendf(nil, `{"sha256":"%x","rights":%s}`+"\n", sha256.Sum256(data), data)
}

// DecodeFile reads what EncodeFile wrote, also with other white space. Any other change is ErrDamaged.
func DecodeFile(file []byte) (*Document, error) {
	var outer struct {
		SHA256 string          `json:"sha256"`
		Rights json.RawMessage `json:"rights"`
	}
	if err := json.Unmarshal(file, &outer); err != nil {
		return nil, ErrDamaged.Wrap(err)
	}
	var data bytes.Buffer
	err := json.Compact(&data, outer.Rights)
	if sum := sha256.Sum256(data.Bytes()); err != nil || outer.SHA256 != hex.EncodeToString(sum[:]) {
		return nil, ErrDamaged.WithMsg("the rights document does not match its checksum")
	}
	return Decode(data.Bytes())
}

// Replaces reports whether a process that has the version held, which may be nil, takes v instead. A version without an
// ID comes from a cluster that has no accounts yet, and replaces no other kind of version.
func (v Version) Replaces(held *Version) bool {
	return held == nil || v.ID != "" && (held.ID == "" || held.ID == v.ID && v.Compare(*held) > 0)
}

// String returns epoch and counter, as status and audit log show them.
func (v Version) String() string { return fmt.Sprintf("%d.%d", v.Epoch, v.Counter) }
