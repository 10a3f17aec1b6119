package ledgerfaults

import (
	"testing"

	"github.com/anishathalye/porcupine"
)

func TestTheModelOfTheStore(t *testing.T) {
	type ops = []porcupine.Operation
	at := func(call int64, q request, answer string) porcupine.Operation {
		return porcupine.Operation{Input: q, Output: answer, Call: call, Return: call + 1}
	}
	a, b, get := request{verb: kvPut, value: "a"}, request{verb: kvPut, value: "b"}, request{verb: kvGet}
	swap, open := request{verb: kvSwap, old: "a", value: "c"}, porcupine.Operation{Input: a, Return: never}
	for name, c := range map[string]struct {
		ops  ops
		want porcupine.CheckResult
	}{
		"a swap":                   {ops{at(0, a, ""), at(2, swap, "a"), at(4, get, "c")}, porcupine.Ok},
		"a swap of another value":  {ops{at(0, b, ""), at(2, swap, "b"), at(4, get, "c")}, porcupine.Illegal},
		"a stale read":             {ops{at(0, a, ""), at(2, get, "")}, porcupine.Illegal},
		"a put applied twice":      {ops{at(0, a, ""), at(2, b, "a"), at(4, get, "a")}, porcupine.Illegal},
		"a late put":               {ops{open, at(2, b, ""), at(4, get, "a")}, porcupine.Ok},
		"a late put applied twice": {ops{open, at(2, b, "a"), at(4, get, "a")}, porcupine.Illegal},
	} {
		if got := checkStore(c.ops); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
