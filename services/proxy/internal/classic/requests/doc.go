// Package requests has what every handler of a classic request works with: the Request with its fields, its Type with
// the right that it needs, the Conn on which it has come, and the Env that all connections share. CodeOf and
// RemarkOf turn an error into an answer.
//
// A request that the transport has admitted passes Authorize, its handler, Conclude, QueueAnswer and Finish. Respond
// takes the last three steps together. Sends and pulls encode their usual answers themselves, in place of QueueAnswer.
//
// It has no locks. One goroutine at a time uses a Request, and a Conn does not change once it is served.
//
// What this package does not do: it has no handler, and keeps no state of any subject.
package requests
