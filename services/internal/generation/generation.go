package generation

// epochBits is how many low bits of an epoch's number count within its generation.
const epochBits = 20

// Of returns the generation of an epoch. A group whose standby has never served is in generation 0.
func Of(epoch int64) int64 { return epoch >> epochBits }

// Floor returns the number above which the epochs of a generation begin.
func Floor(generation int64) int64 { return generation << epochBits }
