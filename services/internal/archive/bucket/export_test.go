package bucket

var (
	ParseCredentials = parseCredentials
	WithRepeats      = withRepeats
)

// Once returns a bucket on a server without its repeats, whose pauses would make tests slow.
func Once(b Bucket) Bucket { return b.(*repeating).Bucket }
