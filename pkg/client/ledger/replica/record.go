package replica

import (
	"bufio"
	"encoding/binary"
	"io"
)

// recordLimits bound a record. All replicas must forget the same ids, so the limits are part of the format.
type recordLimits struct{ commands, resultBytes int }

var formatLimits = recordLimits{commands: 256 << 10, resultBytes: 32 << 20}

type appliedCommand struct {
	id     commandID
	index  int64
	result []byte
}

// record remembers the last applied commands. Large results are forgotten before their ids, so that they do not
// shorten the time in which a command is accepted.
type record struct {
	limits   recordLimits
	commands []appliedCommand    // The oldest one is first.
	numbers  map[commandID]int64 // An id's number, less forgotten, is its place in commands.
	// forgotten counts the commands that have left the record, and horizon is the index behind the last of them.
	forgotten, horizon int64
	// withoutResult counts the first commands whose results are forgotten, and resultBytes adds up the other results.
	withoutResult, resultBytes int
}

func newRecord(limits recordLimits) *record {
	return &record{limits: limits, numbers: map[commandID]int64{}}
}

// lookUp returns the outcome of a command that must not be applied now.
func (r *record) lookUp(id commandID) (_ outcome, settled bool) {
	number, found := r.numbers[id]
	switch place := int(number - r.forgotten); {
	case found && place < r.withoutResult:
		return outcome{err: errResultForgotten}, true
	case found:
		return outcome{result: r.commands[place].result}, true
	case id.earliest() < r.horizon:
		return outcome{err: ErrForgotten}, true
	}
	return outcome{}, false
}

// add records a command that was applied, and takes over its result.
func (r *record) add(c appliedCommand) {
	r.numbers[c.id] = r.forgotten + int64(len(r.commands))
	r.commands = append(r.commands, c)
	r.resultBytes += len(c.result)
	for r.resultBytes > r.limits.resultBytes {
		r.forgetResult()
	}
	if len(r.commands) <= r.limits.commands {
		return
	}
	if r.withoutResult == 0 {
		r.forgetResult()
	}
	delete(r.numbers, r.commands[0].id)
	r.horizon = r.commands[0].index + 1
	r.commands = r.commands[1:]
	r.forgotten++
	r.withoutResult--
}

func (r *record) forgetResult() {
	oldest := &r.commands[r.withoutResult]
	r.resultBytes -= len(oldest.result)
	oldest.result = nil
	r.withoutResult++
}

type recordHeader struct {
	Horizon                 int64
	Commands, WithoutResult uint32
}

// commandHeaderSize is the size of a recorded command without its result, in bytes.
const commandHeaderSize = idSize + 8 + 4

// writeTo leaves its errors to the writer's Flush.
func (r *record) writeTo(w *bufio.Writer) {
	_ = binary.Write(w, binary.BigEndian, recordHeader{r.horizon, uint32(len(r.commands)), uint32(r.withoutResult)})
	for _, c := range r.commands {
		header := binary.BigEndian.AppendUint64(append(w.AvailableBuffer(), c.id[:]...), uint64(c.index))
		_, _ = w.Write(binary.BigEndian.AppendUint32(header, uint32(len(c.result))))
		_, _ = w.Write(c.result)
	}
}

func readRecord(from io.Reader, limits recordLimits) (*record, error) {
	var header recordHeader
	if err := binary.Read(from, binary.BigEndian, &header); err != nil {
		return nil, errDamaged.Wrap(err)
	}
	if int64(header.Commands) > int64(limits.commands) || header.WithoutResult > header.Commands {
		return nil, errDamaged.With("commands", header.Commands)
	}
	r := newRecord(limits)
	r.horizon = header.Horizon
	fixed := make([]byte, commandHeaderSize)
	for range header.Commands {
		if _, err := io.ReadFull(from, fixed); err != nil {
			return nil, errDamaged.Wrap(err)
		}
		size := int64(binary.BigEndian.Uint32(fixed[idSize+8:]))
		if size > int64(limits.resultBytes-r.resultBytes) {
			return nil, errDamaged.With("result_size", size)
		}
		c := appliedCommand{
			id: commandID(fixed), index: int64(binary.BigEndian.Uint64(fixed[idSize:])), result: make([]byte, size),
		}
		if _, err := io.ReadFull(from, c.result); err != nil {
			return nil, errDamaged.Wrap(err)
		}
		r.add(c)
	}
	for range header.WithoutResult {
		r.forgetResult()
	}
	return r, nil
}
