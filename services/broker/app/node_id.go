package app

import (
	"path/filepath"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/epochs/standby"
)

var errOtherNode = errdefs.New(errdefs.FailedPrecondition, "FOLDER_OF_OTHER_NODE", "the folder is that of another node")

// nodeID ties a folder to a node. Ids follow from the order of nodes, so a changed list or a wrong volume would
// otherwise let one node vote with the promises of another.
type nodeID struct {
	fs   vfs.FS
	root string
	id   int64
}

// file holds the id in decimal digits.
func (n nodeID) file() string { return filepath.Join(n.root, "tandem", "node-id") }

// saved returns the id that the folder has, as text.
func (n nodeID) saved() (string, error) {
	text, err := durable.ReadFile(n.fs, n.file())
	return strings.TrimSpace(string(text)), err
}

// check leaves a folder that cannot be read to the storage, which says why.
// A standby never votes, so any folder may become a standby's, and a standby's folder may serve an only node.
func (n nodeID) check(alone bool) error {
	was, err := n.saved()
	changesSite := n.id == standby.NodeID || alone && was == strconv.Itoa(standby.NodeID)
	if err == nil && was != strconv.FormatInt(n.id, 10) && !changesSite {
		return errOtherNode.WithMsg("the folder %s is that of node %.20q, and this is node %d", n.root, was, n.id).
			WithRemedy("keep the order of nodes and add new ones at the end, or set storage.brokerId; "+
				"in a copy of another node's folder, remove %s", n.file())
	}
	return nil
}

// save comes when the storage has locked the folder.
func (n nodeID) save() error {
	if was, err := n.saved(); err == nil && was == strconv.FormatInt(n.id, 10) {
		return nil
	}
	if err := durable.MkdirAll(n.fs, filepath.Dir(n.file())); err != nil {
		return err
	}
	return durable.WriteFile(n.fs, n.file(), []byte(strconv.FormatInt(n.id, 10)+"\n"))
}
