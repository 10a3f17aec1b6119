package repair

import "context"

// Copy returns the bytes [from, to) of another node's log, if the epochs show that it has this node's history there.
// It changes nothing and may run beside a repair. The caller checks the records.
func (k *Repairer) Copy(ctx context.Context, source string, from, to int64) ([]byte, error) {
	j := &job{Repairer: k, Request: Request{Source: source}}
	if err := j.ask(ctx); err != nil {
		return nil, err
	}
	if j.common == 0 || to > j.parted {
		return nil, ErrDiffers.With("from", from).With("to", to).With("parted_at", j.parted)
	}
	return k.o.Sources.Range(ctx, source, from, to)
}
