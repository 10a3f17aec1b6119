package ledger

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/pkg/client/internal/group"
)

func TestATryWithoutTimeDoesNotHideTheCause(t *testing.T) {
	t.Parallel()
	c, err := Dial(Options{Addresses: []string{"127.0.0.1:1", "127.0.0.1:2"}}) // neither is called
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), lateTry/2)
	defer cancel()
	tries := 0
	err = c.read(ctx, func(ctx context.Context, _ *group.Node, _ grpc.CallOption) error {
		tries++
		if tries == 1 {
			return ErrUnreachable
		}
		<-ctx.Done()
		return ctx.Err()
	})
	if !errors.Is(err, ErrUnreachable) {
		t.Errorf("got %v", err)
	}
}
