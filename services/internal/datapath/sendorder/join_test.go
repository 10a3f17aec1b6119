package sendorder

import (
	"errors"
	"testing"
)

func lineOf(count int) []Ticket {
	lines, tickets := new(Lines), make([]Ticket, count)
	for i := range tickets {
		lines.Take(Queue{}, &tickets[i])
	}
	return tickets
}

func wantJoin(t *testing.T, ticket *Ticket, number, want uint64) {
	t.Helper()
	if after, joined := ticket.Join("node", "stream", number); !joined || after != want {
		t.Fatalf("put %d: joined is %v after %d, want true after %d", number, joined, after, want)
	}
}

func wantNoJoin(t *testing.T, ticket *Ticket, stream string) {
	t.Helper()
	if after, joined := ticket.Join("node", stream, 99); joined {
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
	line[0].End()
	line[2].End()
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

func TestRepeatedPutsFollowEachOtherOnANewStream(t *testing.T) {
	line := lineOf(3)
	for i := range uint64(3) {
		line[i].Join("node", "broken", i+1)
	}
	line[2].Repeat()
	wantNoJoin(t, &line[2], "broken")
	line[1].Repeat()
	wantNoJoin(t, &line[1], "stream") // The first put has not learnt of its failure yet.
	line[0].Repeat()
	wantJoin(t, &line[0], 1, 0)
	if err := line[1].AwaitOrMove(t.Context(), "never opened"); !errors.Is(err, ErrMoved) {
		t.Errorf("a put that waits for another stream gets %v", err)
	}
	wantJoin(t, &line[1], 2, 1)
	wantJoin(t, &line[2], 3, 2)
}

func TestPutsGoOneByOneOnlyUntilTheNodeStoresOne(t *testing.T) {
	line := lineOf(4)
	for try := range uint64(maxSetbacks) {
		for i := range uint64(4) {
			line[i].Join("node", "stream", 10*try+i+1)
		}
		for i := range line {
			line[i].TurnBack()
		}
	}
	wantJoin(t, &line[0], 50, 0)
	wantNoJoin(t, &line[1], "stream")
	line[0].Stored()
	for i := range uint64(3) {
		wantJoin(t, &line[i+1], 51+i, 50+i)
	}
}
