package judge

// Lane judges messages that must be consumed in the order of their sends. Its zero value is an empty lane.
type Lane struct {
	latest string
	rank   int
}

// Next takes the lane's next consumed message in the order of the sends. Its rank is the place of its first
// consumption among all consumptions.
func (l *Lane) Next(name string, rank int) []Finding {
	if rank < l.rank {
		return []Finding{Findingf(Reordered, "%s was consumed before %s", name, l.latest)}
	}
	l.latest, l.rank = name, rank
	return nil
}

// Cursor is the position that a reader must get next, where positions have no gaps, as the offsets of a queue.
// It judges a run of any length in constant memory.
type Cursor int64

// Take judges the position that a reader has got, and moves past it unless the reader has had it before.
func (c *Cursor) Take(reader string, position int64) []Finding {
	due := int64(*c)
	*c = Cursor(max(due, position+1))
	if position == due {
		return nil
	}
	check := Skipped
	if position < due {
		check = Repeated
	}
	return []Finding{Findingf(check, "%s has got %d where %d was due", reader, position, due)}
}
