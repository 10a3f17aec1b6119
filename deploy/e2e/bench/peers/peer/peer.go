package peer

import (
	"context"
	"log"
	"os"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
)

// Command is a worker.Command that fails by the package must.
type Command func(context.Context, *worker.Args, *worker.Answer)

// Main obeys commands until the input ends.
func Main(name string, commands map[string]Command) {
	all := map[string]worker.Command{}
	for verb, do := range commands {
		all[verb] = func(ctx context.Context, args *worker.Args, a *worker.Answer) error {
			return must.Try(func() { do(ctx, args, a) })
		}
	}
	if err := worker.Run(context.Background(), os.Stdin, os.Stdout, all); err != nil {
		log.Fatalf("%s: %v", name, err)
	}
}
