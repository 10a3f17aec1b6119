package failover

// layout is what a scene runs on.
type layout string

const (
	three     layout = "3"
	five      layout = "5"
	witnessed layout = "witness" // a pair, and a process that is only its witness
	mutual    layout = "mutual"  // two pairs; n0 of each is the witness of the other one
)

var (
	groups      = []layout{three, five}
	pairs       = []layout{witnessed, mutual}
	onePair     = []layout{witnessed}
	threeVoters = []layout{three, witnessed}
	oneGroup    = []layout{three, five, witnessed}
	allLayouts  = []layout{three, five, witnessed, mutual}
)

// nodes is the number of nodes of a broker group.
func (y layout) nodes() int { return map[layout]int{three: 3, five: 5, witnessed: 2, mutual: 2}[y] }
