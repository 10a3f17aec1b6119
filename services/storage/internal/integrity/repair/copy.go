package repair

import "context"

// ReadFromPeer returns the bytes [from, to) of another node's log, if the epochs show that it has this node's history
// there. It changes nothing and may run beside a repair. The caller checks the records.
func (k *Repairer) ReadFromPeer(ctx context.Context, source string, from, to int64) ([]byte, error) {
	j := &job{Repairer: k, Request: Request{SourceAddress: source}}
	if err := j.findDivergence(ctx); err != nil {
		return nil, err
	}
	if j.commonEpochCount == 0 || to > j.divergesAt {
		return nil, ErrHistoryDiffers.With("from", from).With("to", to).With("parted_at", j.divergesAt)
	}
	return k.opts.PeerClient.Range(ctx, source, from, to)
}
