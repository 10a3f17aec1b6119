package manual

import (
	"reflect"
	"strings"
	"testing"
)

const example = "# Title\n  <!-- on: mq-0 -->\n  ```sh\n  # no heading\n  ```\nIt prints:\n```text\none\n```\n" +
	"## Next\n```yaml\na: b\n```"

func TestBlocksHaveTheirHeadingNoteAndOutput(t *testing.T) {
	want := []Block{
		{Line: 3, Heading: "Title", Note: "on: mq-0", Language: "sh", Text: "# no heading", Output: []string{"one"}},
		{Line: 11, Heading: "Next", Language: "yaml", Text: "a: b"},
	}
	if got, err := Blocks(example); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func FuzzBlocks(f *testing.F) {
	f.Add(example)
	f.Fuzz(func(t *testing.T, page string) {
		blocks, _ := Blocks(page)
		for _, b := range blocks {
			if line := strings.Split(page, "\n")[b.Line-1]; !strings.HasSuffix(line, "```"+b.Language) {
				t.Errorf("%+v does not begin at %q", b, line)
			}
		}
	})
}

func TestShownOutputIsCompared(t *testing.T) {
	const output = "NODE   FREE\nmq-0   900 MiB\nall is well\n"
	for shown, want := range map[string]string{
		"NODE FREE\nmq-1 12 GiB\nall is well": "",
		"...\nall ...":                        "",
		"all is well\nNODE FREE":              "NODE FREE",
		"all is":                              "all is",
		"mq-0 none MiB":                       "mq-0 none MiB",
	} {
		if got := FirstMissing(strings.Split(shown, "\n"), output); got != want {
			t.Errorf("%q: %q is missing, want %q", shown, got, want)
		}
	}
}
