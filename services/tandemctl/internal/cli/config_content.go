package cli

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
	"github.com/tandemlog/tandem/pkg/textfile"
)

// tableFile returns data as the file that RocketMQ calls name; nil if it has none of that name.
func tableFile(name string, data []byte) *config.File {
	i := slices.Index(kindFiles, name)
	if i < 0 {
		return nil
	}
	return &config.File{Kind: config.Kind(i + 1), Name: name, Data: data}
}

// tablesIn returns the tables of a file: by its name where that is RocketMQ's, else by its content.
func tablesIn(path string, data []byte) ([]*config.File, error) {
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, usagef("%s: %v", path, err)
	}
	data = []byte(text)
	if file := tableFile(filepath.Base(path), data); file != nil {
		return []*config.File{file}, nil
	}
	var c content
	r := fastjson.NewReader(data)
	if err = r.Object(func(key []byte) error { return c.read(r, string(key)) }); err == nil {
		err = r.End()
	}
	switch {
	case err != nil:
		return nil, usagef("%s is neither the JSON of config export nor a table of RocketMQ: %v", path, err)
	case len(c.exported) > 0 && c.other != "":
		return nil, usagef("%s has a key %q, which is not one of %s", path, c.other, strings.Join(kindFiles, ", "))
	case len(c.exported) > 0:
		return c.exported, nil
	case len(c.names) != 1:
		return nil, usagef("%s is neither the JSON of config export nor one table of RocketMQ, which would have a "+
			"topicConfigTable, a subscriptionGroupTable, or entries in an offsetTable", path)
	}
	return []*config.File{tableFile(c.names[0], data)}, nil
}

// content is what the keys at the top of a JSON file say about it.
type content struct {
	exported []*config.File // under their names, as config export writes them
	names    []string       // of RocketMQ's files that have such a key
	other    string         // a key that is no name of a file
}

func (c *content) read(r *fastjson.Reader, key string) error {
	if slices.Contains(kindFiles, key) {
		table, err := r.Raw()
		c.exported = append(c.exported, tableFile(key, []byte(table)))
		return err
	}
	c.other = key
	switch key {
	case "topicConfigTable":
		c.add("topics.json")
	case "subscriptionGroupTable":
		c.add("subscriptionGroup.json")
	case "lmqOffsetTable": // of a broker with enableLmq
		c.add("consumerOffset.json")
	case "offsetTable": // by topic@group, or by delay level
		return r.Object(func(key []byte) error {
			if slices.Contains(key, '@') {
				c.add("consumerOffset.json")
			} else {
				c.add("delayOffset.json")
			}
			return r.Skip()
		})
	}
	return r.Skip()
}

func (c *content) add(name string) {
	if !slices.Contains(c.names, name) {
		c.names = append(c.names, name)
	}
}
