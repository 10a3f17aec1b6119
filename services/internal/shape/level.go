package shape

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
)

// judgeLevel refuses a folder that is a part of a store, or the one around it: a start would begin an empty log in it. below tells
// the folder that was meant.
func (f *Folder) judgeLevel(d dir, below func(dir) bool) error {
	infos, err := d.list()
	if err != nil || len(infos) == 0 {
		return err
	}
	part, err := d.part()
	if err != nil || part != "" {
		f.refuse(ErrOtherLevel.WithMsg("this folder has %s in it, not a store", part).With("folder", d.path).
			WithRemedy("name the folder of the store, perhaps %s, or one of this node's own", filepath.Dir(filepath.Clean(d.path))), false)
		return err
	}
	for _, info := range infos {
		if child := d.sub(info.Name); info.Dir && below(child) {
			f.refuse(ErrOtherLevel.WithMsg("the store is one level below this folder").With("folder", d.path).
				WithRemedy("name %s, or a folder of this node's own", child.path), false)
			return nil
		}
	}
	return nil
}

// part says what the folder has in it where it is only a part of a store.
func (d dir) part() (string, error) {
	files, err := d.files()
	if err != nil {
		return "", err
	}
	switch queues, err := d.queues(true); {
	case len(files) > 0:
		return "files of a log", nil
	case d.isLedger(false):
		return "the log of a DLedger node", nil
	case d.has(topicsFile) || d.has(offsetsFile) || d.has("subscriptionGroup.json"):
		return "the tables of a broker", nil
	case err == nil && len(queues) > 0: // what cannot be read is somebody else's
		return "the queues of a broker", nil
	}
	return "", nil
}

// holdsStore reports whether the folder is the root of a store. What cannot be read is none: it may be anybody's.
func (d dir) holdsStore() bool {
	files, err := d.sub(logDir).files()
	if err == nil && len(files) == 0 {
		var queues []queueDir
		queues, err = d.sub(queuesDir).queues(true)
		return err == nil && len(queues) > 0
	}
	return err == nil
}

// isLedger reports whether the folder belongs to a DLedger node. If its name says so already, any log file is enough.
func (d dir) isLedger(named bool) bool {
	data, dataErr := d.sub("data").files()
	index, indexErr := d.sub("index").files()
	if dataErr != nil || indexErr != nil || len(data)+len(index) == 0 {
		return false
	}
	return named || d.has("currterm") || len(data) > 0 && len(index) > 0
}

// queueDir is the folder of one queue.
type queueDir struct {
	dir
	topic string
	id    int32
	row   []file
}

// queues lists the folders <topic>/<id> that hold files; one is enough where any is asked for.
func (d dir) queues(any bool) (all []queueDir, err error) {
	topics, err := d.list()
	if err != nil {
		return nil, err
	}
	for _, t := range topics {
		if !t.Dir {
			continue
		}
		queues, err := d.queuesOf(t.Name)
		if err != nil {
			return nil, err
		}
		if all = append(all, queues...); any && len(all) > 0 {
			break
		}
	}
	return all, nil
}

func (d dir) queuesOf(topic string) (all []queueDir, err error) {
	ids, err := d.sub(topic).list()
	if err != nil {
		return nil, err
	}
	for _, i := range ids {
		id, err := strconv.ParseInt(i.Name, 10, 32)
		if err != nil || id < 0 || !i.Dir {
			continue
		}
		q := queueDir{dir: d.sub(topic).sub(i.Name), topic: topic, id: int32(id)}
		if q.row, err = q.files(); err != nil {
			return nil, err
		}
		if len(q.row) > 0 {
			all = append(all, q)
		}
	}
	return all, nil
}

// names joins a few names and counts the others.
func names(all []string) string {
	const most = 5
	if len(all) <= most {
		return strings.Join(all, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(all[:most], ", "), len(all)-most)
}
