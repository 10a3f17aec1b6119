package commitlog

import (
	"errors"
	"io/fs"
	"testing"

	"github.com/tandemlog/tandem/pkg/vfs"
)

func TestARefusedAppendIsKnownUntilTheNextOneWorks(t *testing.T) {
	denied := &fs.PathError{Op: "open", Path: "commitlog/0", Err: fs.ErrPermission}
	for err, counts := range map[error]bool{
		denied: true, vfs.ErrNoDescriptor: true, vfs.ErrNoSpace: false, ErrTooLarge: false,
	} {
		var l Log
		if l.noteAppend(err); errors.Is(l.Refusal(), err) != counts {
			t.Errorf("after %v the refusal is %v", err, l.Refusal())
		}
		if l.noteAppend(nil); l.Refusal() != nil {
			t.Errorf("%v outlasts an append that works", err)
		}
	}
}
