package world

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math"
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
	Broker, Log, Kind string
	// From and To are its range of the log. Time is when it was made, in milliseconds since 1970. To and Time are wrong
	// for a point, whose key has another order.
	From, To, Time int64
	Epoch          int64
	EpochID        uint64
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
		Broker: folders[1], Log: folders[2], Kind: folders[4], From: int64(number(2)), To: int64(number(0)),
		Time: int64(number(1)), Epoch: int64(number(3)), EpochID: number(4),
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

// ofKind returns the objects of a kind in a group's present log.
func (s Snapshot) ofKind(g *Group, kind string) (all []Object) {
	for key := range s.objects {
		if !strings.Contains(key, "/"+kind+"/") {
			continue
		}
		if o := objectOf(key); o.Broker == g.Name && !slices.Contains(s.replaced, o.Log) {
			all = append(all, o)
		}
	}
	return all
}

// GoesOnBeside reports whether a lower epoch has uploaded bytes of its own after an epoch had uploaded some.
func (s Snapshot) GoesOnBeside(g *Group, epoch int64) bool {
	tails := s.ofKind(g, "tail")
	return slices.ContainsFunc(tails, func(own Object) bool {
		return own.Epoch == epoch && slices.ContainsFunc(tails, func(o Object) bool {
			return o.Epoch < epoch && o.Time > own.Time && o.To > own.From
		})
	})
}

// EpochsNamedIn returns the sorted numbers of a group's epochs whose ids a text has.
func (s Snapshot) EpochsNamedIn(g *Group, text string) (numbers []int64) {
	for _, o := range slices.Concat(s.ofKind(g, "epoch"), s.ofKind(g, "tail"), s.ofKind(g, "index")) {
		if strings.Contains(text, fmt.Sprintf("%016x", o.EpochID)) {
			numbers = append(numbers, o.Epoch)
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// PointTimes returns the times of a group's points up to an epoch, and of its later points, in milliseconds.
func (s Snapshot) PointTimes(g *Group, epoch int64) (upTo, higher []int64) {
	for _, o := range s.ofKind(g, "point") {
		if at := math.MaxInt64 - o.To; o.Epoch <= epoch { // The key begins with the time, counted backwards.
			upTo = append(upTo, at)
		} else {
			higher = append(higher, at)
		}
	}
	return upTo, higher
}

// NewestEpochs returns the ids of a group's epochs that have the highest number.
func (s Snapshot) NewestEpochs(g *Group) (ids []uint64) {
	var highest int64
	for _, o := range s.ofKind(g, "epoch") {
		switch {
		case o.Epoch > highest:
			highest, ids = o.Epoch, []uint64{o.EpochID}
		case o.Epoch == highest:
			ids = append(ids, o.EpochID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
