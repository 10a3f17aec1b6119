package ledger_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestOnlyTheTailOfAClientThatAppendsMovesToTheLeader(t *testing.T) {
	for _, appendsItself := range []bool{false, true} {
		g := clienttest.StartLedger(t, 3)
		g.Lead(2)
		var atLeader atomic.Bool
		g.BeforeTail(func(n *clienttest.LedgerNode) error {
			atLeader.Store(n == g.Nodes[2])
			return nil
		})
		reader, writer := dial(t, g, ledger.Options{}), dial(t, g, ledger.Options{})
		if appendsItself {
			writer = reader
		}
		ctx, enough := within(t, testkit.Patience), errors.New("enough")
		appender, next := writer.Appender(ledger.AppenderOptions{}), int64(0)
		_, err := appender.Append(ctx, []byte("first"))
		testkit.Must(t, err)
		options := ledger.TailOptions{OnRetry: func(err error, _ time.Duration) { t.Error(err) }}
		testkit.WantError(t, reader.Tail(ctx, options, func(e *ledger.Entry) error {
			if e.GetIndex() != next {
				t.Errorf("the tail gets the entry %d, want %d", e.GetIndex(), next)
			}
			if next++; next == 20 {
				return enough
			}
			_, err := appender.Append(ctx, []byte("next"))
			return err
		}), enough)
		if atLeader.Load() != appendsItself {
			t.Errorf("the client appends: %v, its tail is at the leader: %v", appendsItself, atLeader.Load())
		}
		_, err = reader.Get(ctx, 0, ledger.Local)
		testkit.Must(t, err)
		if g.Nodes[0].Calls("Get") != 1 {
			t.Errorf("the client appends: %v, and its other reads have left its first address", appendsItself)
		}
	}
}
