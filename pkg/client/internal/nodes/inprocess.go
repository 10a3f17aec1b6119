package nodes

import "context"

// Watch is a connection whose calls end when its node is left behind.
type Watch = watch

// Watch returns the watch of the node's puts and reads.
func (n *Node) Watch() *Watch { return n.watch }

// InProcess makes a call to a node of this process, which needs no connection. The call passes the node's gate and
// watch as any other does.
func InProcess[N comparable, S, R any](
	ctx context.Context, s *Set[N, S], addr string, w *Watch, call func(context.Context) (R, error),
) (resp R, err error) {
	ctx, leave := w.enter(ctx)
	defer leave()
	if err = s.kind.Roster.Admit(ctx, addr, s.asker(addr)); err == nil {
		resp, err = call(ctx)
	}
	return resp, w.outcome(ctx, resp, err)
}

// AtOnce is InProcess for a call that does not wait, to a node that has answered before. It returns nil without the
// call if the node is refused or left behind.
func AtOnce[N comparable, S, R any](s *Set[N, S], addr string, w *Watch, call func(addr string) *R) *R {
	if s.kind.Roster.Refusal(addr) != nil || w.leftBehind.Load() {
		return nil
	}
	resp := call(addr)
	if progress(resp) {
		w.answered.Store(true)
	}
	return resp
}
