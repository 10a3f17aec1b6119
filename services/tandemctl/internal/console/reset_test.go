package console

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
)

// The form offers a time first, and one field takes both a time and an offset.
func TestAnOffsetIsNotTakenForATime(t *testing.T) {
	d := newDesk(t)
	for _, g := range []*configtest.Group{d.a, d.b} {
		g.SetEnd("t", 0, 2000)
	}
	for _, offset := range []string{"0", "1200"} {
		d.post("/reset", "step=review&group=g&topic=t&to=time&at="+offset, 400, `"`+offset+`" is no time`)
	}
}
