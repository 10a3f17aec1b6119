package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader returns a stream without its byte order mark, and in UTF-8 if that mark says UTF-16.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Decode returns the text of a file's content, with line feeds. Its error quotes nothing from the file.
func Decode(content []byte) (string, error) {
	decoded, err := io.ReadAll(NewReader(bytes.NewReader(content)))
	// Where files were joined, a byte order mark begins a later line.
	text := strings.ReplaceAll("\n"+lineEnds.Replace(string(decoded)), "\n\ufeff", "\n")[1:]
	if at := strings.IndexByte(text, 0); at >= 0 {
		return "", fmt.Errorf("line %d is no text in UTF-8; save the whole file as UTF-8", LineAt(text, at))
	}
	return text, err
}

// Read returns the text of a file or a pipe that has at most limit bytes.
func Read(name string, limit int64) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	content, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err = errors.Join(err, f.Close()); err != nil {
		return "", err
	}
	if int64(len(content)) > limit {
		return "", fmt.Errorf("the file is larger than %d bytes", limit)
	}
	return Decode(content)
}

// LineAt returns the number of the line that has the byte at an offset.
func LineAt(text string, offset int) int { return 1 + strings.Count(text[:offset], "\n") }

// invisible matches a line up to a character that looks like a space, or like nothing, and is neither.
var invisible = regexp.MustCompile(`(?m)^[^#\n]*?([^\P{Zs} ]|\p{Cf})`)

// FindInvisible names the first invisible character outside of comments, or returns the line 0. Text that is copied
// from a web page has such characters.
func FindInvisible(text string) (line, column int, name string) {
	at := invisible.FindStringSubmatchIndex(text)
	if at == nil {
		return 0, 0, ""
	}
	r, _ := utf8.DecodeRuneInString(text[at[2]:])
	name = "an invisible character"
	if r == '\u00a0' {
		name = "a no-break space"
	}
	return LineAt(text, at[0]), utf8.RuneCountInString(text[at[0]:at[1]]), fmt.Sprintf("%s (%U)", name, r)
}
