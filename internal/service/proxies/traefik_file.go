package proxies

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"stellar.io/stellar/internal/service/traefik"
)

// These limits apply to the file provider's directory with its subfolders.
const (
	maxDirectoryEntries = 1024
	maxProviderBytes    = 2 << 20
	maxFolderDepth      = 8
)

// fileProvider reads the files of a Traefik's file provider.
type fileProvider struct {
	proc        process
	environment map[string]string
	watches     bool      // the setting providers.file.watch
	loaded      time.Time // see process.loaded

	files   traefik.Files
	gaps    []Gap
	entries int
	bytes   int
	// missedChange names the first file or folder whose change Traefik may not have noticed, such as "file /a/b.yml".
	missedChange string
}

// readFileProvider returns the content of the file provider, and the reasons why Traefik may have other content.
func readFileProvider(proc process, static traefik.Static) (traefik.Files, []Gap) {
	p := fileProvider{proc: proc, environment: proc.variables(), watches: static.WatchesFiles(), loaded: proc.loaded()}
	switch name, isDirectory := static.FileProvider(); {
	case isDirectory:
		p.readDirectory(name, 0)
	case name != "":
		p.readFile(name, 0)
	}
	switch {
	case p.entries > maxDirectoryEntries:
		p.addGap(fixAskTraefik, "the folder of its file provider has more than %d entries", maxDirectoryEntries)
	case p.bytes > maxProviderBytes:
		p.addGap(fixAskTraefik, "the files of its file provider have more than %d MiB", maxProviderBytes>>20)
	}
	p.files.IsPartial = len(p.gaps) > 0
	if p.missedChange != "" {
		unwatched := "subfolders"
		if !p.watches {
			unwatched = "its files"
		}
		p.gaps = append(p.gaps, Gap{
			Reason:     fmt.Sprintf("its %.200s has changed since it started, and it does not watch %s", p.missedChange, unwatched),
			Fix:        fixRestart,
			IsOutdated: true,
		})
	}
	return p.files, p.gaps
}

func (p *fileProvider) addGap(fix, format string, args ...any) {
	p.gaps = append(p.gaps, Gap{Reason: fmt.Sprintf(format, args...), Fix: fix})
}

func (p *fileProvider) exceedsLimits() bool {
	return p.entries > maxDirectoryEntries || p.bytes > maxProviderBytes
}

// changeOf says whether a file or a folder has changed since Traefik's start. depth counts the subfolders in its path.
// The inode's time counts too, because programs such as rsync give new content an old modification time.
func (p *fileProvider) changeOf(info fs.FileInfo, depth int) traefik.Change {
	inodeChanged := time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix())
	switch {
	case !info.ModTime().After(p.loaded) && !inodeChanged.After(p.loaded):
		return traefik.Unchanged
	case p.watches && depth == 0:
		return traefik.WatchedChange
	}
	return traefik.UnwatchedChange
}

// readDirectory reads the files in Traefik's order: by name, and each subfolder in its place.
func (p *fileProvider) readDirectory(directory string, depth int) {
	if depth > maxFolderDepth {
		p.addGap(fixAskTraefik, "its folder %.200s is more than %d levels deep", directory, maxFolderDepth)
		return
	}
	entries, info, err := p.proc.readDir(directory, maxDirectoryEntries+1)
	if err != nil {
		p.gaps = append(p.gaps, fileGap("folder", directory, err))
		return
	}
	p.entries += len(entries)
	for _, e := range entries {
		switch name := path.Join(directory, e.Name()); {
		case p.exceedsLimits():
			return
		case e.IsDir():
			p.readDirectory(name, depth+1)
		case slices.Contains(fileExtensions, strings.ToLower(path.Ext(name))):
			p.readFile(name, depth)
		}
	}
	// Only the folder's own time shows that a file was deleted.
	if p.missedChange == "" && p.changeOf(info, depth) == traefik.UnwatchedChange {
		p.missedChange = "folder " + directory
	}
}

func (p *fileProvider) readFile(name string, depth int) {
	text, info, err := p.proc.readFile(name)
	if err != nil {
		p.gaps = append(p.gaps, fileGap("file", name, err))
		return
	}
	document, size, err := p.decode(name, string(text))
	if errors.Is(err, errExpandsTooFar) {
		size = maxExpandedBytes // The refused file has cost that much work.
	}
	p.bytes += max(size, len(text))
	if err != nil {
		gap := fileGap("file", name, err)
		if errors.Is(err, errMalformed) { // Traefik keeps the routers that it had before the file was damaged.
			gap.IsOutdated = true
			p.files.Malformed = append(p.files.Malformed, name)
		}
		p.gaps = append(p.gaps, gap)
		return
	}
	change := p.changeOf(info, depth)
	if p.missedChange == "" && change == traefik.UnwatchedChange {
		p.missedChange = "file " + name
	}
	p.files.Add(document, change)
}

// decode is decodeDocument for a file that may be a template.
func (p *fileProvider) decode(name, text string) (document map[string]any, size int, err error) {
	pieces, isKnown := traefik.ExpandVariables(text, p.environment)
	if !isKnown {
		return nil, 0, errTemplate
	}
	var expanded []byte
	for _, piece := range pieces {
		if len(expanded)+len(piece) > maxExpandedBytes {
			return nil, 0, errExpandsTooFar
		}
		expanded = append(expanded, piece...)
	}
	document, size, err = decodeDocument(name, expanded)
	return document, max(size, len(expanded)), err
}
