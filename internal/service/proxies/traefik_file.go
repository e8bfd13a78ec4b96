package proxies

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/internal/service/traefik"
)

const (
	// maxDirectoryEntries and maxProviderBytes limit the work for the file provider's directory with its subdirectories.
	maxDirectoryEntries = 1024
	maxProviderBytes    = 2 << 20
)

// fileProvider reads the files of a Traefik's file provider.
type fileProvider struct {
	proc    process
	files   traefik.Files
	gaps    []Gap
	entries int
	bytes   int
	newest  time.Time // the latest modification of a file or a directory
}

// readFileProvider returns the content of the file provider, and the reasons why Traefik may have other content.
func readFileProvider(proc process, static traefik.Static) (traefik.Files, []Gap) {
	p := fileProvider{proc: proc}
	switch name, isDirectory := static.FileProvider(); {
	case isDirectory:
		p.readDirectory(name)
	case name != "":
		p.readFile(name)
	}
	if p.exceedsLimits() {
		p.addGap(fixAskTraefik, "the directory of its file provider has more than %d entries or %d MiB", maxDirectoryEntries, maxProviderBytes>>20)
	}
	if !static.WatchesFiles() && proc.startedBefore(p.newest) {
		p.addGap(fixRestart, "the files of its file provider have changed since it started, and it does not watch them")
	}
	p.files.IsPartial = len(p.gaps) > 0
	return p.files, p.gaps
}

func (p *fileProvider) addGap(fix, format string, args ...any) {
	p.gaps = append(p.gaps, Gap{Reason: fmt.Sprintf(format, args...), Fix: fix})
}

func (p *fileProvider) exceedsLimits() bool {
	return p.entries > maxDirectoryEntries || p.bytes > maxProviderBytes
}

func (p *fileProvider) noteModification(modified time.Time) {
	if modified.After(p.newest) {
		p.newest = modified
	}
}

// readDirectory reads the files in Traefik's order: by name, and each subdirectory in its place.
func (p *fileProvider) readDirectory(directory string) {
	entries, modified, err := p.proc.readDir(directory, maxDirectoryEntries+1)
	if err != nil {
		p.addGap("mount the directory at that path", "Stellar cannot read its directory %.200s", directory)
		return
	}
	p.noteModification(modified)
	p.entries += len(entries)
	for _, e := range entries {
		switch name := path.Join(directory, e.Name()); {
		case p.exceedsLimits():
			return
		case e.IsDir():
			p.readDirectory(name)
		case slices.Contains(fileExtensions, strings.ToLower(path.Ext(name))):
			p.readFile(name)
		}
	}
}

func (p *fileProvider) readFile(name string) {
	text, modified, err := p.proc.readFile(name)
	if err != nil {
		p.addGap(fixFile, "Stellar cannot read its file %.200s", name)
		return
	}
	p.noteModification(modified)
	p.bytes += len(text)
	if bytes.Contains(text, []byte("{{")) {
		p.addGap(fixAskTraefik, "its file %.200s is a template, which Stellar does not evaluate", name)
		return
	}
	document, err := decodeDocument(name, text)
	if err != nil { // Traefik keeps the routers that it had before the file was damaged.
		p.addGap("correct the error that Traefik's log names", "%v", err)
		return
	}
	p.files.Add(document)
}
