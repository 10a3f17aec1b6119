package resend

import (
	"math/rand/v2"
	"testing"
)

func TestOffsetSet(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var s offsetSet
		var has [40]bool
		for range 8 {
			begin := random.Int64N(36)
			end := begin + random.Int64N(5)
			s = s.add(begin, end)
			for i := begin; i < end; i++ {
				has[i] = true
			}
		}
		part := s.within(10, 20)
		for i, want := range has {
			if s.has(int64(i)) != want || part.has(int64(i)) != (want && i >= 10 && i < 20) {
				t.Fatalf("%v and %v at %d, want %v", s, part, i, has)
			}
		}
	}
}

func FuzzResendNote(f *testing.F) {
	f.Add([]byte(`{"id":"a","group":"G","begin":{"%RETRY%G":7},"queue":0}`))
	f.Add([]byte(`{"id":"a","group":"G","queue":0,"sent":[[5,9],[0,2],[2,5],[12,11]]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		l := NewJournal(nil)
		l.applyMessage(body, 1)
		for _, s := range l.resentOffsets {
			for i, r := range s {
				if r[0] >= r[1] || i > 0 && s[i-1][1] >= r[0] {
					t.Fatal(s)
				}
			}
		}
	})
}
