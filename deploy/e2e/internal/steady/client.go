package steady

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// Client is the process of a steady client.
type Client struct {
	*spawn.Process
	// Words is its command line.
	Words []string

	input io.WriteCloser
}

// Send has the client send a message with this body. Load.Check reports a client that has ended.
func (c *Client) Send(body string) { _, _ = fmt.Fprintln(c.input, body) }

// Body returns the body of a message. Its kind, such as "good", is its tag, and tells the producer and the listeners
// what to do with it. Each listener takes the time work. The body ends with so many bytes of padding.
func Body(m judge.Numbered, kind string, work time.Duration, padding int) string {
	return fmt.Sprintf("%s %s %d %s %d %s",
		m.Topic(), m.Stream, m.Number, kind, work.Milliseconds(), strings.Repeat("x", padding))
}

// Identify returns the message that has this body, or the zero value if Body has not made it.
func Identify(body []byte) (m judge.Numbered) {
	if _, err := fmt.Fscan(bytes.NewReader(body), new(string), &m.Stream, &m.Number); err != nil {
		return judge.Numbered{}
	}
	return m
}
