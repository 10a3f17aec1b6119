// Package backoff is the pause between two tries. It doubles with each failure up to a limit, and varies, so that
// callers that failed together do not come back together. It counts no tries and judges no errors.
package backoff
