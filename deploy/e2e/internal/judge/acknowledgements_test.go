package judge

import "testing"

func TestOnlyALostExpiryLetsALiteTopicComeAgain(t *testing.T) {
	comesAgain := func(winner string) func(story) {
		return func(s story) {
			s.pass(1, complete)
			s.send(lite1)
			s.consume(lite1.ID)
			s.follow("b", "a")
			s.pass(70, complete)
			s.expire()
			s.prevail(winner)
			s.pass(1, complete)
			s.consume(lite1.ID)
			s.pass(1, complete)
		}
	}
	tell(t, AckUndone, map[string]func(story){"the winner has the expiry": comesAgain("a")})
	tell(t, "", map[string]func(story){"the winner lacks it": comesAgain("b")})
}
