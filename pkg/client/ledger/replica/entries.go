package replica

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// The channels say what an entry is; see FORMAT.md. Their first three bytes are "RSM".
const (
	firstChannel   = 0x52534D00
	commandChannel = firstChannel + 1
	markChannel    = firstChannel + 2
	partChannel    = firstChannel + 3
	endChannel     = firstChannel + 4
	// The remaining kinds belong to format 2.
	upgradeChannel  = firstChannel + 5
	batchChannel    = firstChannel + 6
	checksumChannel = firstChannel + 7
	lastChannel     = firstChannel + 0xFF
)

// logFormat says which kinds of entries a replica may append.
type logFormat = int32

const (
	undecidedFormat logFormat = iota // No command is known, and the first one gets format 2.
	firstFormat                      // Replicas that know no other format may still run.
	secondFormat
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

// command is a command with its id.
type command struct {
	id   commandID
	body []byte
}

func (c command) encode() []byte { return slices.Concat(c.id[:], c.body) }

func decodeCommand(body []byte) (command, bool) {
	if len(body) < idSize {
		return command{}, false
	}
	return command{commandID(body), body[idSize:]}, true
}

const (
	// mostCommands bounds a batch, so that a command's offset has 16 bits.
	mostCommands = 1 << 16
	// batchHeaderSize is the most that a batch takes besides its lists, and commandOverhead what a command takes in it
	// besides its body. Both are in bytes.
	batchHeaderSize = 1 + 55 + 4
	commandOverhead = idSize + 4
)

// batch is an entry with several commands.
type batch struct {
	traceParent string // It is empty unless a command's trace is recorded.
	// released are the ids of earlier commands that nobody can submit again, so that the record needs them no longer.
	released []commandID
	commands []command
}

func (b batch) encode(size int) []byte {
	body := append(append(make([]byte, 0, size), byte(len(b.traceParent))), b.traceParent...)
	body = binary.BigEndian.AppendUint32(body, uint32(len(b.released)))
	for _, id := range b.released {
		body = append(body, id[:]...)
	}
	for _, c := range b.commands {
		body = append(binary.BigEndian.AppendUint32(append(body, c.id[:]...), uint32(len(c.body))), c.body...)
	}
	return body
}

func decodeBatch(body []byte) (b batch, ok bool) {
	if len(body) == 0 || len(body) < 1+int(body[0])+4 {
		return batch{}, false
	}
	b.traceParent, body = string(body[1:1+int(body[0])]), body[1+int(body[0]):]
	released, body := int64(binary.BigEndian.Uint32(body)), body[4:]
	if released*idSize > int64(len(body)) {
		return batch{}, false
	}
	for b.released = make([]commandID, 0, released); released > 0; released-- {
		b.released, body = append(b.released, commandID(body)), body[idSize:]
	}
	for len(body) >= commandOverhead && len(b.commands) < mostCommands {
		end := commandOverhead + int64(binary.BigEndian.Uint32(body[idSize:]))
		if end > int64(len(body)) {
			return batch{}, false
		}
		// A Machine may keep a command, which must then not keep the whole batch in memory.
		b.commands, body = append(b.commands, command{commandID(body), bytes.Clone(body[commandOverhead:end])}), body[end:]
	}
	return b, len(body) == 0
}

// checksum is what one replica's record has as its sum at a mark.
type checksum struct {
	mark int64
	sum  uint32
}

func (c checksum) encode() []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, uint64(c.mark)), c.sum)
}

func decodeChecksum(body []byte) (checksum, bool) {
	if len(body) != 12 {
		return checksum{}, false
	}
	return checksum{mark: int64(binary.BigEndian.Uint64(body)), sum: binary.BigEndian.Uint32(body[8:])}, true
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
