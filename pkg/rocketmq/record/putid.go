package record

import "math/rand/v2"

// The record of a put that has an id keeps it in PreparedTransactionOffset. RocketMQ uses that field in commit records
// only, and neither it nor a client passes it on to another message, as they would a property.
const (
	// MaxPutID is the largest id of a put. 0 is none.
	MaxPutID = 1<<60 - 1

	putRepeated = 1 << 60
	putNamed    = 1 << 61
)

// NewPutID returns a random id for a put. The ids of the further messages of a batch follow it.
func NewPutID() uint64 { return 1 + rand.Uint64N(MaxPutID-1<<32) }

// SetPutID gives the draft the id of its put, unless that is 0. repeated says that an earlier try may be under way.
func (d *Draft) SetPutID(id uint64, repeated bool) {
	if id == 0 {
		return
	}
	d.PreparedTransactionOffset = putNamed | int64(id)
	if repeated {
		d.PreparedTransactionOffset |= putRepeated
	}
}

// PutID returns what SetPutID has set; 0 for any other record.
func (v *View) PutID() (id uint64, repeated bool) {
	n := uint64(v.PreparedTransactionOffset)
	if n&^(putRepeated|MaxPutID) != putNamed {
		return 0, false
	}
	return n & MaxPutID, n&putRepeated != 0
}

// PreparedOffset returns PreparedTransactionOffset as consumers see it: without the id of a put.
func (v *View) PreparedOffset() int64 {
	if id, _ := v.PutID(); id != 0 {
		return 0
	}
	return v.PreparedTransactionOffset
}
