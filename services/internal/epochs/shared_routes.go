package epochs

// The tag for shared routes is in the lowest 24 bits of an id, which leaves 40 random ones. One of 16 million older
// groups has it by chance.
const (
	sharedRoutesMask = 1<<24 - 1
	sharedRoutesTag  = 0x5ade06
)

// SharedRoutesFile is the empty file, below a restored folder, which says that the group of the backup had shared
// routes.
const SharedRoutesFile = "tandem/shared-routes"

// IDWithSharedRoutesTag adds the tag for shared routes to the random id of an epoch.
func IDWithSharedRoutesTag(id uint64) uint64 { return id&^sharedRoutesMask | sharedRoutesTag }

// IDHasSharedRoutesTag reports whether the id of an epoch has the tag for shared routes.
func IDHasSharedRoutesTag(id uint64) bool { return id&sharedRoutesMask == sharedRoutesTag }
