package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestImportGoesByContent(t *testing.T) {
	for text, want := range map[string]string{
		`{"dataVersion":{},"topicConfigTable":{}}`:            "topics.json",
		"\ufeff{\"topicConfigTable\":{}}\r\n":                 "topics.json",
		`{"forbiddenTable":{},"subscriptionGroupTable":{}}`:   "subscriptionGroup.json",
		`{"offsetTable":{"T@G":{0:4},"U@G":{}}}`:              "consumerOffset.json",
		`{"lmqOffsetTable":{},"offsetTable":{}}`:              "consumerOffset.json",
		`{"offsetTable":{3:4}}`:                               "delayOffset.json",
		`{"topics.json":{},"delayOffset.json":{}}`:            "topics.json delayOffset.json",
		`{"offsetTable":{}}`:                                  "is neither the JSON of config export nor one table",
		`{"topicConfigTable":{},"subscriptionGroupTable":{}}`: "is neither the JSON of config export nor one table",
		`{"topics.json":{},"topic.json":{}}`:                  `has a key "topic.json"`,
		"{\n\"topicConfigTable\":{\n\"T\" {}}}":               "line=3",
	} {
		var got []string
		files, err := tablesIn("prod.json", []byte(text))
		for _, f := range files {
			got = append(got, f.Name)
			if f.Data[0] != '{' || kindFiles[f.Kind-1] != f.Name {
				t.Errorf("%s: %+v", text, f)
			}
		}
		if err != nil && !strings.Contains(err.Error(), want) || err == nil && strings.Join(got, " ") != want {
			t.Errorf("%s: %q, %v; want %s", text, got, err, want)
		}
	}
}

func TestImportOfAFolderTakesTheOffsetsOfEnableLmq(t *testing.T) {
	dir := t.TempDir()
	const offsets = `{"lmqOffsetTable":{},"offsetTable":{"T@G":{0:4}}}`
	if err := os.WriteFile(filepath.Join(dir, "lmqConsumerOffset.json"), []byte(offsets), 0o600); err != nil {
		t.Fatal(err)
	}
	files, err := readPath(dir)
	if err != nil || len(files) != 1 || files[0].Name != "consumerOffset.json" || string(files[0].Data) != offsets {
		t.Errorf("%+v, %v", files, err)
	}
}
