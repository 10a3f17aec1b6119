package ledgerfaults

import (
	"maps"
	"math"
	"slices"

	"github.com/anishathalye/porcupine"
)

// The requests of kvserver that a history has.
const (
	kvPut  = "put"
	kvSet  = "set" // It is a put that only release 2 knows.
	kvSwap = "swap"
	kvGet  = "get"
	kvPeek = "peek"
)

// request is what a caller asks of a replica.
type request struct{ verb, id, key, old, value string }

// never is the end of a command whose answer is not known. Such a command has no output.
const never = math.MaxInt64

// checkStore searches for an order of the operations in which one map would have given their answers.
func checkStore(ops []porcupine.Operation) porcupine.CheckResult {
	return porcupine.CheckOperationsTimeout(porcupine.Model{
		Partition: byKey,
		Init:      func() any { return "" },
		Step: func(state, input, output any) (bool, any) {
			q := input.(request) //nolint:errcheck // as it was recorded
			fits := output == nil || output == state
			if q.verb == kvPut || q.verb == kvSet || q.verb == kvSwap && state == q.old {
				return fits, q.value
			}
			return fits, state
		},
	}, ops, searchTime)
}

func byKey(ops []porcupine.Operation) [][]porcupine.Operation {
	parts := map[string][]porcupine.Operation{}
	for _, o := range ops {
		key := o.Input.(request).key //nolint:errcheck // as it was recorded
		parts[key] = append(parts[key], o)
	}
	return slices.Collect(maps.Values(parts))
}
