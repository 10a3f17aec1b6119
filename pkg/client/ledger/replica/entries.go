package replica

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// The channels say what an entry is; see FORMAT.md. Their first three bytes are "RSM".
const (
	firstChannel   = 0x52534D00
	commandChannel = firstChannel + 1
	markChannel    = firstChannel + 2
	partChannel    = firstChannel + 3
	endChannel     = firstChannel + 4
	lastChannel    = firstChannel + 0xFF
)

// idSize is the size of an id, in bytes.
const idSize = 24

// commandID names a command. It begins with an index before which no copy of the command can be in the log. The
// remaining bytes are random.
type commandID [idSize]byte

func newCommandID(earliest int64) (id commandID) {
	binary.BigEndian.PutUint64(id[:], uint64(earliest))
	_, _ = rand.Read(id[8:]) // It never fails.
	return id
}

func parseCommandID(text string) (commandID, error) {
	raw, err := hex.DecodeString(text)
	if err != nil || len(raw) != idSize {
		return commandID{}, errdefs.Invalid("id", "%.60q is not an id from NewID", text).
			WithRemedy("pass an id from NewID, or an empty one if you do not repeat the command")
	}
	return commandID(raw), nil
}

func (id commandID) earliest() int64 { return int64(binary.BigEndian.Uint64(id[:])) }

func (id commandID) String() string { return hex.EncodeToString(id[:]) }

func encodeCommand(id commandID, command []byte) []byte {
	return append(append(make([]byte, 0, idSize+len(command)), id[:]...), command...)
}

func decodeCommand(body []byte) (id commandID, command []byte, ok bool) {
	if len(body) < idSize {
		return id, nil, false
	}
	return commandID(body), body[idSize:], true
}

// token ties the entries of one snapshot together. An index would not do, because a recovery can replace an entry.
type token [16]byte

func newToken() (t token) {
	_, _ = rand.Read(t[:]) // It never fails.
	return t
}

// unconditional is the value of mark.previous for a snapshot that the application has asked for.
const unconditional = -1

// mark asks all replicas for a snapshot of the state at the mark's own index.
type mark struct {
	token token
	// previous is the index of the last accepted mark, or 0 before the first one. A mark that names another index is
	// ignored, so that only one of several replicas that ask at the same time appends its snapshot.
	previous int64
}

func (m mark) encode() []byte { return binary.BigEndian.AppendUint64(m.token[:], uint64(m.previous)) }

func decodeMark(body []byte) (mark, bool) {
	if len(body) != 24 {
		return mark{}, false
	}
	return mark{token: token(body), previous: int64(binary.BigEndian.Uint64(body[16:]))}, true
}

// partHeaderSize is the size of a part without its data, in bytes.
const partHeaderSize = 24

// part is a piece of a snapshot's content.
type part struct {
	token  token
	offset int64
	data   []byte
}

func (p part) encode() []byte {
	body := append(make([]byte, 0, partHeaderSize+len(p.data)), p.token[:]...)
	return append(binary.BigEndian.AppendUint64(body, uint64(p.offset)), p.data...)
}

func decodePart(body []byte) (part, bool) {
	if len(body) <= partHeaderSize {
		return part{}, false
	}
	return part{token: token(body), offset: int64(binary.BigEndian.Uint64(body[16:])), data: body[partHeaderSize:]}, true
}

// end says that all parts of a snapshot stand between its mark and this entry.
type end struct {
	token token
	mark  int64
	size  int64
	sum   uint32
}

func (e end) encode() []byte {
	body := binary.BigEndian.AppendUint64(e.token[:], uint64(e.mark))
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(body, uint64(e.size)), e.sum)
}

func decodeEnd(body []byte) (end, bool) {
	if len(body) != 36 {
		return end{}, false
	}
	return end{
		token: token(body), mark: int64(binary.BigEndian.Uint64(body[16:])),
		size: int64(binary.BigEndian.Uint64(body[24:])), sum: binary.BigEndian.Uint32(body[32:]),
	}, true
}
