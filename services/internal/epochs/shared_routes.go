package epochs

// The mark is in the lowest 24 bits of an id, which leaves 40 random ones. One of 16 million older groups has it by
// chance.
const (
	markBits = 1<<24 - 1
	mark     = 0x5ade06
)

// SharedRoutesFile is the empty file, below a restored folder, which says that the group of the backup had the mark.
const SharedRoutesFile = "tandem/shared-routes"

// WithSharedRoutes returns a random id of an epoch with the mark.
func WithSharedRoutes(id uint64) uint64 { return id&^markBits | mark }

// HasSharedRoutes reports whether the id of an epoch has the mark.
func HasSharedRoutes(id uint64) bool { return id&markBits == mark }
