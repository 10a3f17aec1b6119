package shape

import (
	"errors"
	"strconv"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
	"github.com/tandemlog/tandem/pkg/vfs"
)

const (
	configDir   = "config"
	topicsFile  = "topics.json"
	offsetsFile = "consumerOffset.json"
	epochsFile  = "epochFileCheckpoint" // of a broker in controller mode
)

// Topic is what a storage obeys of an entry of config/topics.json.
type Topic struct {
	ReadQueues, WriteQueues, Perm int32

	// GraceQueues take sends by the topic's old route until GraceEnd, in milliseconds since 1970.
	GraceQueues int32
	GraceEnd    int64

	Batch       bool // its queues are of type BatchCQ
	DedupWindow time.Duration
	DedupSince  int64 // ms
}

// Topics reads config/topics.json below root, or its backup where that is broken; nil: there is no such table.
func Topics(fsys vfs.FS, root string) (map[string]Topic, error) {
	var all map[string]Topic
	err := dir{fsys, root}.sub(configDir).table(topicsFile, func(r *fastjson.Reader) error {
		all = map[string]Topic{}
		return members(r, "topicConfigTable", func(name string) error {
			t, err := readTopic(r, name)
			all[name] = t
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

func readTopic(r *fastjson.Reader, name string) (t Topic, err error) {
	return t, r.Object(func(key []byte) error {
		number := map[string]*int32{
			"readQueueNums": &t.ReadQueues, "writeQueueNums": &t.WriteQueues, "perm": &t.Perm,
			rocketmq.FieldGraceQueues: &t.GraceQueues,
		}[string(key)]
		switch {
		case string(key) == rocketmq.FieldGraceEnd:
			end, err := r.Int(0, 1<<63-1)
			t.GraceEnd = end
			return err
		case string(key) == rocketmq.FieldDedupSince:
			since, err := r.Int(0, 1<<63-1)
			t.DedupSince = since
			return err
		case number != nil:
			n, err := r.Int(0, 1<<31-1)
			*number = int32(n)
			return err
		case string(key) == "attributes" && !r.Null():
			return r.Object(func(key []byte) error {
				switch string(key) {
				case "queue.type":
					kind, err := r.String()
					t.Batch = kind == "BatchCQ"
					return err
				case rocketmq.AttributeDedupWindow:
					text, err := r.String()
					t.DedupWindow = rocketmq.DedupWindow(name, text)
					return err
				}
				return r.Skip()
			})
		case string(key) == "attributes":
			return nil
		}
		return r.Skip()
	})
}

// table reads a JSON file of RocketMQ's, or its backup where the file is missing or broken.
func (d dir) table(name string, read func(*fastjson.Reader) error) error {
	var errs []error
	for _, name := range []string{name, name + ".bak"} {
		data, err := d.read(name)
		if err == nil && data != nil {
			if err = read(fastjson.NewReader(data)); err == nil {
				return nil
			}
			if e := errdefs.As(err); e != nil {
				err = e.With("file", name)
			}
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// members calls member for each name in the object that stands at the key of the text.
func members(r *fastjson.Reader, key string, member func(name string) error) error {
	return r.Object(func(k []byte) error {
		if string(k) != key {
			return r.Skip()
		}
		return r.Object(func(name []byte) error { return member(string(name)) })
	})
}

// numbers reads an object whose keys are numbers too, quoted or not.
func numbers(r *fastjson.Reader) (map[int64]int64, error) {
	all := map[int64]int64{}
	return all, r.Object(func(key []byte) error {
		k, err := strconv.ParseInt(string(key), 10, 64)
		if err != nil {
			return r.Shape("%q where a number is due", key)
		}
		all[k], err = r.Int(-1<<63, 1<<63-1)
		return err
	})
}

// Tables looks at the folder root whose config/ has a broker's tables.
func Tables(fsys vfs.FS, root string) (*Folder, error) {
	d, f := dir{fsys, root}, &Folder{}
	config := d.sub(configDir)
	if !f.usable(d, "", configDir, configDir+"/tandem") {
		return f, nil
	}
	f.Own = config.has("tandem")
	infos, err := config.list()
	if err != nil {
		return nil, err
	}
	f.Foreign = len(infos) > 0 && !f.Own
	f.WarnOfConfig(fsys, root)
	if err := f.judgeTables(config); err != nil || len(infos) > 0 {
		return f, err
	}
	return f, f.judgeLevel(d, dir.holdsStore)
}

// LeftInControllerMode reports whether a broker in controller mode was the last to write the tables of the folder root.
func LeftInControllerMode(fsys vfs.FS, root string) bool {
	d := dir{fsys, root}
	// Every broker writes its filters every 10 s and at its stop, and Tandem never does.
	running, known := d.sub(configDir).written(filtersFile)
	written, _ := d.sub(configDir).written(topicsFile)
	return d.has(epochsFile) && (!known || written.Sub(running) <= time.Minute)
}

// judgeTables refuses tables that are in RocksDB.
func (f *Folder) judgeTables(config dir) error {
	for _, name := range tableDatabases {
		is, _, err := config.sub(name).database()
		if err != nil {
			return err
		}
		if is {
			f.refuse(ErrTablesInRocksDB.With("database", configDir+"/"+name), true)
		}
	}
	return nil
}
