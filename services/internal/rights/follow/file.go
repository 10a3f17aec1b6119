package follow

import (
	"os"

	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/textfile"
)

// readFile takes the document of rights.file if the file has changed.
func (f *Follower) readFile() {
	name, s := f.o.Section.File, &f.sources
	info, err := os.Stat(name)
	if last := s.fileRead; err == nil && last != nil && os.SameFile(info, last) && info.ModTime().Equal(last.ModTime()) &&
		info.Size() == last.Size() {
		return
	}
	if err == nil {
		err = f.takeFile(name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fileRead, s.fileErr = info, nil
	if err != nil {
		s.fileErr = ErrFile.With("file", name).Wrap(withoutRemedy(err))
		if os.IsPermission(err) { // chmod changes nothing that is compared above
			s.fileRead = nil
		}
	}
}

func (f *Follower) takeFile(name string) error {
	text, err := textfile.Read(name, 8*rights.MaxFile) // It may be indented, and in UTF-16.
	if err != nil {
		return err
	}
	d, err := rights.DecodeFile([]byte(text))
	if err == nil {
		err = f.Take(d.EncodeFile())
	}
	if held := f.o.Guard.Document(); err == nil && (held == nil || held.Version != d.Version) {
		return older(held, d.Version)
	}
	return err
}
