package playground

import (
	"os"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// ArchiveDir is the folder of the archive, within the folder of the playground.
const ArchiveDir = "archive"

// ArchiveIn reports whether the playground in dir has an archive.
func ArchiveIn(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, ArchiveDir))
	return dir != "" && err == nil
}

// ArchiveURL is archive.url of the nodes, if they have an archive. It is the path of a folder.
func (p *Playground) ArchiveURL() string { return filepath.Join(p.Dir, ArchiveDir) }

type archiveSection struct {
	URL string `yaml:"url"`
}

func (p *Playground) archiveSection() *archiveSection {
	if !p.Archive {
		return nil
	}
	return &archiveSection{URL: p.ArchiveURL()}
}

// prepareArchive makes the folder, as a node takes a missing one for a disk that is not mounted.
func (p *Playground) prepareArchive() error {
	if !p.Archive {
		return nil
	}
	return os.MkdirAll(p.ArchiveURL(), vfs.DirMode)
}
