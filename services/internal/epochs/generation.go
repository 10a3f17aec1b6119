package epochs

// epochBits is how many low bits of an epoch's number count within its generation.
const epochBits = 20

// GenerationOf returns the generation of an epoch. A group whose standby has never served is in generation 0.
func GenerationOf(epoch int64) int64 { return epoch >> epochBits }

// GenerationFloor returns the number above which the epochs of a generation begin.
func GenerationFloor(generation int64) int64 { return generation << epochBits }
