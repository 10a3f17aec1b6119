package world

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
)

// Auditor watches the bucket. A node is the address of a caller's machine.
type Auditor interface {
	// Uploading and Deleting are called when a call arrives, and Stored and Deleted when it takes effect.
	Uploading()
	Deleting(node string, o Object)
	Stored(node string, o Object)
	// Deleted gets the object's bytes. indexed says that it is a pack which an index names.
	Deleted(o Object, data []byte, indexed bool)
}

// Object is what the key of an object says, by the archive's FORMAT.md. It is read here without the archive's code, so
// that the two check each other.
type Object struct {
	Broker, Kind string
	// From and To are its range of the log. To is wrong for a point, whose key has another order.
	From, To int64
	Epoch    int64
	EpochID  uint64
}

// objectOf returns the zero value for a key of another form.
func objectOf(key string) Object {
	folders := strings.Split(key, "/") // cluster, broker group, log, version, kind, name
	fields := strings.Split(folders[len(folders)-1], "-")
	if len(folders) != 6 || len(fields) != 6 {
		return Object{}
	}
	number := func(i int) uint64 {
		n, _ := strconv.ParseUint(fields[i], 16, 64) // a restore fails without an object whose name is wrong
		return n
	}
	return Object{
		Broker: folders[1], Kind: folders[4], From: int64(number(2)), To: int64(number(0)),
		Epoch: int64(number(3)), EpochID: number(4),
	}
}

// indexed reports whether a key is a pack's, and an index has its sum. Their keys differ only in the kind and the sum.
func (o objects) indexed(key string) bool {
	if objectOf(key).Kind != "pack" {
		return false
	}
	last := strings.LastIndex(key, "-") + 1
	sum, err := hex.DecodeString(key[last:])
	indexes := o.keys(strings.Replace(key[:last], "/pack/", "/index/", 1), "")
	return err == nil && slices.ContainsFunc(indexes, func(index string) bool { return bytes.Contains(o[index], sum) })
}

// NewestEpochs returns the ids of a group's epochs that have the highest number.
func (s Snapshot) NewestEpochs(g *Group) (ids []uint64) {
	var highest int64
	for key := range s.objects {
		if !strings.Contains(key, "/epoch/") {
			continue
		}
		switch o := objectOf(key); {
		case o.Broker != g.Name:
		case o.Epoch > highest:
			highest, ids = o.Epoch, []uint64{o.EpochID}
		case o.Epoch == highest:
			ids = append(ids, o.EpochID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
