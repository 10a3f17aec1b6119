package judge

import "testing"

func TestImageAgainstPuts(t *testing.T) {
	puts := []Put{
		{Promise: MustBeStored, Offset: 100},
		{},
		{Promise: MustBeStored, Offset: 300, QueueOffset: 1},
		{Promise: NotStored},
	}
	first, unknown, second := Shown{0, 100}, Shown{1, 200}, Shown{2, 300}
	expect := func(name string, img Image, want ...Check) (unconfirmed int) {
		found, unconfirmed := img.CheckPuts("n1", puts)
		wantChecks(t, name, found, want...)
		return unconfirmed
	}
	if n := expect("all are there", Image{{first, second}, {unknown}}); n != 1 {
		t.Errorf("%d messages are stored without a confirmation, want 1", n)
	}
	expect("the confirmed ones are there", Image{{first, second}})
	expect("lost", Image{{first}}, Lost)
	expect("another offset", Image{{first, {2, 301}}}, Misplaced)
	expect("another queue offset", Image{{first, unknown, second}}, Misplaced)
	expect("another queue", Image{{first}, {unknown, second}}, Misplaced)
	expect("twice", Image{{first, second}, {unknown, {1, 400}}}, StoredTwice)
	expect("refused", Image{{first, second}, {{3, 400}}}, Phantom)
	expect("never sent", Image{{first, second}, {{4, 400}}}, Phantom)
}

func TestImageAgainstAReader(t *testing.T) {
	img := Image{{{0, 100}}, {{0, 200}}}
	wantChecks(t, "the first queue", img.CheckReader("r", img[:1]))
	wantChecks(t, "twice", img.CheckReader("r", img), Repeated)
	wantChecks(t, "replaced", img.CheckReader("r", Image{{{1, 100}}}), Lost)
	wantChecks(t, "beyond the end", img.CheckReader("r", Image{{{0, 100}, {1, 300}}}), Lost)
}
