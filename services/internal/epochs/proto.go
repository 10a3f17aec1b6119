package epochs

// ProtoEntry is an epoch in a gRPC message of the storage or of config sync.
type ProtoEntry interface {
	GetEpoch() int64
	GetStartOffset() int64
	GetId() uint64
}

// EntryFromProto returns the entry that a message describes.
func EntryFromProto(e ProtoEntry) Entry {
	return Entry{Epoch: e.GetEpoch(), Start: e.GetStartOffset(), ID: e.GetId()}
}

// FromProto returns the history that a message describes, or nil if that is empty. It does not check the history.
func FromProto[E ProtoEntry](entries []E) (l History) {
	for _, e := range entries {
		l = append(l, EntryFromProto(e))
	}
	return l
}
