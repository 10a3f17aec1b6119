package replica

import (
	"bufio"
	"encoding/binary"
	"io"
	"math"
	"slices"

	"github.com/tandemlog/tandem/pkg/ieeecrc"
)

// recordLimits bound a record. All replicas must forget the same ids, so the limits are part of the format.
type recordLimits struct {
	commands    int
	resultBytes int // It holds for each class of results.
}

var formatLimits = recordLimits{commands: 256 << 10, resultBytes: 32 << 20}

// classBounds are the largest sizes of the results in each class but the last one.
var classBounds = [...]int{4 << 10, 128 << 10, 4 << 20}

type appliedCommand struct {
	id      commandID
	index   int64
	result  []byte
	dropped bool // The result is no longer recorded.
	gone    bool // The id is no longer recorded either.
}

// resultClass has the results of similar sizes. Each class has room of its own, so that large results erase no small one.
type resultClass struct {
	commands []*appliedCommand // The oldest one is first. Those with dropped results are swept out now and then.
	bytes    int
}

// record is the part of the replicated state that this package keeps. It remembers the last applied commands. Results
// are dropped before their ids, so that large ones do not shorten the time in which a command is accepted.
type record struct {
	limits recordLimits
	// upgraded says that the log has had an entry of format 2, and sum is the checksum of all results since then.
	upgraded bool
	sum      uint32
	// horizon is the index behind the last command that the record has forgotten for lack of room.
	horizon  int64
	byID     map[commandID]*appliedCommand
	commands []*appliedCommand // The oldest one is first. Those that are gone are swept out now and then.
	classes  [len(classBounds) + 1]resultClass
}

func newRecord(limits recordLimits) *record {
	return &record{limits: limits, byID: map[commandID]*appliedCommand{}}
}

// lookUp returns the outcome of a command that must not be applied now.
func (r *record) lookUp(id commandID) (_ outcome, settled bool) {
	switch c := r.byID[id]; {
	case c != nil && c.dropped:
		return outcome{err: errResultForgotten}, true
	case c != nil:
		return outcome{result: c.result}, true
	case id.earliest() < r.horizon:
		return outcome{err: ErrForgotten}, true
	}
	return outcome{}, false
}

// add records a command that was applied, and takes over its result.
func (r *record) add(c appliedCommand) {
	if r.upgraded { // The size is mixed in, so that an empty result counts too.
		r.sum = ieeecrc.Update(r.sum+uint32(len(c.result))+1, c.result)
	}
	r.byID[c.id] = &c
	r.commands = append(r.swept(r.commands, func(c *appliedCommand) bool { return c.gone }), &c)
	r.keepResult(&c)
	for len(r.byID) > r.limits.commands {
		if oldest := r.commands[0]; !oldest.gone {
			r.horizon = oldest.index + 1
			r.release(oldest.id)
		}
		r.commands = r.commands[1:]
	}
}

// release forgets a command without moving the horizon. Its id must never come again.
func (r *record) release(id commandID) {
	if c := r.byID[id]; c != nil {
		delete(r.byID, id)
		r.dropResult(c)
		c.gone = true
	}
}

// swept removes the stale commands of a list once they are most of it.
func (r *record) swept(list []*appliedCommand, stale func(*appliedCommand) bool) []*appliedCommand {
	if len(list) <= 2*len(r.byID) {
		return list
	}
	return slices.DeleteFunc(list, stale)
}

func (r *record) classOf(result []byte) *resultClass {
	if !r.upgraded { // A snapshot of format 1 can only say that the oldest results are dropped.
		return &r.classes[0]
	}
	class, _ := slices.BinarySearch(classBounds[:], len(result))
	return &r.classes[class]
}

func (r *record) keepResult(c *appliedCommand) {
	if c.dropped {
		return
	}
	class := r.classOf(c.result)
	class.commands = append(r.swept(class.commands, func(c *appliedCommand) bool { return c.dropped }), c)
	for class.bytes += len(c.result); class.bytes > r.limits.resultBytes; class.commands = class.commands[1:] {
		r.dropResult(class.commands[0])
	}
}

func (r *record) dropResult(c *appliedCommand) {
	r.classOf(c.result).bytes -= len(c.result)
	c.result, c.dropped = nil, true
}

// upgrade changes to format 2.
func (r *record) upgrade() {
	if r.upgraded {
		return
	}
	all := r.classes[0].commands
	r.upgraded, r.classes[0] = true, resultClass{}
	for _, c := range all {
		r.keepResult(c)
	}
}

// format returns what the record shows of the log's format.
func (r *record) format() logFormat {
	switch {
	case r.upgraded:
		return secondFormat
	case len(r.byID) > 0:
		return firstFormat
	}
	return undecidedFormat
}

type recordHeader struct {
	Horizon                 int64
	Commands, WithoutResult uint32
}

const (
	// commandHeaderSize is the size of a recorded command without its result, in bytes.
	commandHeaderSize = idSize + 8 + 4
	// droppedSize stands for the size of a dropped result in format 2. As WithoutResult, it announces that format.
	droppedSize = math.MaxUint32
)

// freeze returns a function that writes the record as it is now. That function leaves its errors to the writer's Flush.
func (r *record) freeze() func(*bufio.Writer) {
	header := recordHeader{Horizon: r.horizon, Commands: uint32(len(r.byID))}
	commands, upgraded, sum := make([]appliedCommand, 0, len(r.byID)), r.upgraded, r.sum
	for _, c := range r.commands {
		if !c.gone {
			commands = append(commands, *c)
		}
		if c.dropped {
			header.WithoutResult++
		}
	}
	if upgraded {
		header.WithoutResult = droppedSize
	}
	return func(w *bufio.Writer) {
		_ = binary.Write(w, binary.BigEndian, header)
		if upgraded {
			_ = binary.Write(w, binary.BigEndian, sum)
		}
		for _, c := range commands {
			size := uint32(len(c.result))
			if upgraded && c.dropped {
				size = droppedSize
			}
			fixed := binary.BigEndian.AppendUint64(append(w.AvailableBuffer(), c.id[:]...), uint64(c.index))
			_, _ = w.Write(binary.BigEndian.AppendUint32(fixed, size))
			_, _ = w.Write(c.result)
		}
	}
}

func readRecord(from io.Reader, limits recordLimits) (*record, error) {
	var header recordHeader
	var sum uint32
	r, err := newRecord(limits), binary.Read(from, binary.BigEndian, &header)
	if r.upgraded = header.WithoutResult == droppedSize; r.upgraded {
		header.WithoutResult, err = 0, binary.Read(from, binary.BigEndian, &sum)
	}
	if err != nil {
		return nil, errDamaged.Wrap(err)
	}
	if int64(header.Commands) > int64(limits.commands) || header.WithoutResult > header.Commands {
		return nil, errDamaged.With("commands", header.Commands)
	}
	fixed := make([]byte, commandHeaderSize)
	for i := range header.Commands {
		if _, err := io.ReadFull(from, fixed); err != nil {
			return nil, errDamaged.Wrap(err)
		}
		c := appliedCommand{id: commandID(fixed), index: int64(binary.BigEndian.Uint64(fixed[idSize:]))}
		switch size := int64(binary.BigEndian.Uint32(fixed[idSize+8:])); {
		case r.byID[c.id] != nil:
			return nil, errDamaged.With("id", c.id)
		case i < header.WithoutResult, r.upgraded && size == droppedSize:
			c.dropped = true
		case size > int64(limits.resultBytes):
			return nil, errDamaged.With("result_size", size)
		default:
			c.result = make([]byte, size)
		}
		if _, err := io.ReadFull(from, c.result); err != nil {
			return nil, errDamaged.Wrap(err)
		}
		r.add(c)
	}
	r.horizon, r.sum = header.Horizon, sum
	return r, nil
}
