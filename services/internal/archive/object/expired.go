package object

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/packed"
)

// EncodeExpired returns the body of the record of expiry. Equal records have equal bodies.
func EncodeExpired(e archive.Expired) []byte {
	b := AppendNumbers(nil, int64(len(e.Segments)))
	for _, n := range e.Segments {
		b = AppendNumbers(binary.BigEndian.AppendUint64(b, n.Epoch.ID), n.Epoch.Number, n.From, n.To)
	}
	b = AppendNumbers(b, int64(len(e.Topics)))
	for _, from := range slices.Sorted(maps.Keys(e.Topics)) {
		b = appendTopics(AppendNumbers(b, from), e.Topics[from])
	}
	u := e.Unrecorded
	b = AppendNumbers(b, e.Points, u.Epoch, u.Time, u.Below, u.Keep)
	return appendTopics(b, u.Topics)
}

// ParseExpired is the inverse of [EncodeExpired].
func ParseExpired(body []byte) (archive.Expired, error) {
	r := packed.NewReader(body, false)
	e := archive.Expired{Topics: map[int64]map[string]int64{}}
	for i := r.Count(); i > 0 && r.Err() == nil; i-- {
		n := archive.Name{Kind: archive.KindExpired}
		n.Epoch.ID, n.Epoch.Number, n.From, n.To = binary.BigEndian.Uint64(fixed(r, 8)), number(r), number(r), number(r)
		e.Segments = append(e.Segments, n)
	}
	for i := r.Count(); i > 0 && r.Err() == nil; i-- {
		from := number(r)
		e.Topics[from] = takeTopics(r)
	}
	e.Points = number(r)
	e.Unrecorded = archive.Unrecorded{
		Epoch: number(r), Time: number(r), Below: number(r), Keep: signed(r), Topics: takeTopics(r),
	}
	return e, finish(r)
}

// appendTopics appends a list of topics, each with a number.
func appendTopics(b []byte, topics map[string]int64) []byte {
	b = AppendNumbers(b, int64(len(topics)))
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		b = AppendNumbers(appendBytes(b, topic), topics[topic])
	}
	return b
}

func takeTopics(r *packed.Reader) map[string]int64 {
	topics := map[string]int64{}
	for i := r.Count(); i > 0 && r.Err() == nil; i-- {
		topic := string(takeBytes(r))
		topics[topic] = signed(r)
	}
	return topics
}
