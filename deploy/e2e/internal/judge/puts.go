package judge

import "fmt"

// Put is the answer to the put of a numbered message, which its producer does not repeat.
type Put struct {
	Promise Promise
	// Offset, QueueOffset and Queue are the place that a confirmation has named.
	Offset, QueueOffset int64
	Queue               int32
	// What is the status or the error.
	What string
}

// Shown is a numbered message as a node shows it, with its offset in the log.
type Shown struct {
	Number int
	Offset int64
}

// Image is the messages of a topic, by queue and queue offset.
type Image [][]Shown

// CheckPuts judges the image of a node by the answers to the puts, which are indexed by the messages' numbers. It also
// returns how many messages are stored without a confirmation.
func (img Image) CheckPuts(node string, puts []Put) (all []Finding, unconfirmed int) {
	copies, elsewhere := make([]int, len(puts)), map[int]string{}
	for q, queue := range img {
		for at, m := range queue {
			if m.Number >= len(puts) {
				all = append(all, Fate{Promise: NotStored, Copies: 1}.Judge("%s: the message %+v", node, m)...)
				continue
			}
			copies[m.Number]++
			if put := puts[m.Number]; put.Offset != m.Offset || int(put.Queue) != q || put.QueueOffset != int64(at) {
				elsewhere[m.Number] = fmt.Sprintf("; found at %d, %d, %d", m.Offset, q, at)
			}
		}
	}
	for n, put := range puts {
		fate := Fate{Promise: put.Promise, Copies: copies[n], Elsewhere: elsewhere[n] != ""}
		all = append(all, fate.Judge("%s: message %d (%s, offset %d, queue %d, queue offset %d%s)",
			node, n, put.What, put.Offset, put.Queue, put.QueueOffset, elsewhere[n])...)
		if put.Promise == MayBeStored {
			unconfirmed += copies[n]
		}
	}
	return all, unconfirmed
}

// CheckReader judges what a reader has seen by the image at the end. What a reader has seen must stay in its place.
func (img Image) CheckReader(reader string, seen Image) (all []Finding) {
	times := map[int]int{}
	for q, queue := range seen {
		for at, m := range queue {
			times[m.Number]++
			fate := Fate{Promise: MustBeStored, Consumed: times[m.Number], MostConsumed: 1}
			if at < len(img[q]) && img[q][at] == m {
				fate.Copies = 1
			}
			all = append(all, fate.Judge("message %d, which %s saw at offset %d, queue %d, queue offset %d,",
				m.Number, reader, m.Offset, q, at)...)
		}
	}
	return all
}
