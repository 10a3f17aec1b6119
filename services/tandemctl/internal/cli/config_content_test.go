package cli

import (
	"strings"
	"testing"
)

func TestImportGoesByContent(t *testing.T) {
	for text, want := range map[string]string{
		`{"dataVersion":{},"topicConfigTable":{}}`:            "topics.json",
		"\ufeff{\"topicConfigTable\":{}}\r\n":                 "topics.json",
		`{"forbiddenTable":{},"subscriptionGroupTable":{}}`:   "subscriptionGroup.json",
		`{"offsetTable":{"T@G":{0:4},"U@G":{}}}`:              "consumerOffset.json",
		`{"offsetTable":{3:4}}`:                               "delayOffset.json",
		`{"topics.json":{},"delayOffset.json":{}}`:            "topics.json delayOffset.json",
		`{"offsetTable":{}}`:                                  "is not what config export writes",
		`{"topicConfigTable":{},"subscriptionGroupTable":{}}`: "is not what config export writes",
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
