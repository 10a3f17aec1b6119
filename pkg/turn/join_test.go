package turn

import "testing"

func lineOf(count int) []Turn {
	lines, turns := new(Lines), make([]Turn, count)
	for i := range turns {
		lines.Take(Queue{}, &turns[i])
	}
	return turns
}

func wantJoin(t *testing.T, turn *Turn, number, want uint64) {
	t.Helper()
	if after, joined := turn.Join("node", "stream", number); !joined || after != want {
		t.Fatalf("put %d: joined is %v after %d, want true after %d", number, joined, after, want)
	}
}

func wantNoJoin(t *testing.T, turn *Turn, stream string) {
	t.Helper()
	if after, joined := turn.Join("node", stream, 99); joined {
		t.Fatalf("the put has joined after %d", after)
	}
}

func TestAPutJoinsOnlyBehindThePutBeforeIt(t *testing.T) {
	line := lineOf(4)
	wantJoin(t, nil, 1, 0)
	wantNoJoin(t, &line[1], "stream")
	wantJoin(t, &line[0], 2, 0)
	wantNoJoin(t, &line[1], "another stream")
	wantJoin(t, &line[1], 3, 2)
	line[1].End()
	wantJoin(t, &line[2], 4, 2)
	line[2].Try().Appended()
	wantJoin(t, &line[3], 5, 0)
}

func TestAPutThatIsTurnedBackWaitsForTheNextTryBeforeIt(t *testing.T) {
	line := lineOf(4)
	for i := range uint64(3) {
		wantJoin(t, &line[i], i+1, i)
	}
	line[1].TurnBack()
	wantNoJoin(t, &line[1], "stream")
	wantNoJoin(t, &line[3], "stream") // The third put has not learnt yet that it is turned back.
	line[0].Repeat()
	wantJoin(t, &line[0], 4, 0)
	wantJoin(t, &line[1], 5, 4)
	line[2].TurnBack()
	wantJoin(t, &line[2], 6, 5)
	wantJoin(t, &line[3], 7, 6)
}
