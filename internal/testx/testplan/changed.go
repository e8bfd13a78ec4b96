package main

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

const (
	// passedDir has one file for each package, with the fingerprint of the package's last pass.
	passedDir = ".cache/passed"
	// envEvents names the file to which packaging/gotest.sh writes the events of `go test -json`.
	envEvents = "STELLAR_TEST_EVENTS"
)

// runChanged appends to command the packages whose fingerprints differ from their last pass, and runs it. It records each
// package that passes, also if another package fails.
func runChanged(m *module, packages []*pkg, command []string, out io.Writer) error {
	fingerprints, err := fingerprint(m, packages, command)
	if err != nil {
		return err
	}
	var changed, skipped []string
	for _, p := range packages {
		// An unreadable record only makes the package run again.
		if last, _ := os.ReadFile(m.passedFile(p)); string(last) == fingerprints[p] {
			skipped = append(skipped, p.dir)
		} else {
			changed = append(changed, p.ImportPath)
		}
	}
	if len(skipped) > 0 {
		fmt.Fprintf(out, "skipped, because no change since their last pass reaches them (`sudo make test ALL=1` runs all): %s\n", strings.Join(skipped, " "))
	}
	if len(changed) == 0 {
		return nil
	}
	events, err := os.CreateTemp("", "testplan-")
	if err != nil {
		return err
	}
	defer func() { _ = errors.Join(events.Close(), os.Remove(events.Name())) }() // The file is only read.
	cmd := m.command(out, slices.Concat(command, changed)...)
	cmd.Env = append(os.Environ(), envEvents+"="+events.Name())
	runErr := cmd.Run()
	return errors.Join(runErr, record(m, events, fingerprints))
}

// testEvent is a line of `go test -json`. Test is empty in the events of a whole package.
type testEvent struct{ Action, Package, Test, Output string }

// record stores the fingerprint of each package that has passed according to events, and each package's skipped tests.
func record(m *module, events io.Reader, fingerprints map[*pkg]string) error {
	if err := os.MkdirAll(filepath.Join(m.root, passedDir), 0o755); err != nil {
		return err
	}
	skips := newSkipLog(m.root)
	for decoder := json.NewDecoder(events); decoder.More(); {
		var event testEvent
		if err := decoder.Decode(&event); err != nil {
			return fmt.Errorf("decode the events of go test: %w", err)
		}
		p := m.packages[event.Package]
		if p == nil {
			continue
		}
		if err := skips.add(p, event); err != nil {
			return err
		}
		if event.Test != "" || event.Action != "pass" {
			continue
		}
		if err := os.WriteFile(m.passedFile(p), []byte(fingerprints[p]), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// forgetPasses deletes the records of the packages' last passes.
func forgetPasses(m *module, packages []*pkg) error {
	for _, p := range packages {
		if err := os.Remove(m.passedFile(p)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (m *module) passedFile(p *pkg) string {
	return filepath.Join(m.root, passedDir, p.fileName())
}

// fileName returns the name of the package's records in .cache.
func (p *pkg) fileName() string { return strings.ReplaceAll(p.ImportPath, "/", "_") }

// fingerprint returns for each package a hash of its inputs, the machine and the command.
func fingerprint(m *module, packages []*pkg, command []string) (map[*pkg]string, error) {
	files, err := hashFiles(m.root)
	if err != nil {
		return nil, err
	}
	machine := describeMachine(m.root)
	fingerprints := map[*pkg]string{}
	for _, p := range packages {
		hash := sha256.New()
		fmt.Fprintf(hash, "%q %q\n", machine, command)
		in := findInputs(m, p)
		for _, file := range files {
			if in.has(file.path) {
				fmt.Fprintf(hash, "%q %v %x\n", file.path, file.mode, file.sum)
			}
		}
		fingerprints[p] = fmt.Sprintf("%x\n", hash.Sum(nil))
	}
	return fingerprints, nil
}

// describeMachine lists the things outside the checkout that can change a result: the versions of Go, the kernel and the
// installed packages, the programs that are unpacked in .cache, and the environment variables that tests read.
func describeMachine(root string) []string {
	unpacked, _ := fs.Glob(os.DirFS(root), ".cache/*/root") // The pattern is valid.
	facts := append(unpacked, runtime.Version())
	for _, path := range []string{"/proc/version", "/var/lib/dpkg/status"} {
		content, _ := os.ReadFile(path) // Other distributions have no dpkg.
		facts = append(facts, fmt.Sprintf("%s %x", path, sha256.Sum256(content)))
	}
	for _, variable := range slices.Sorted(slices.Values(os.Environ())) {
		hasPrefix := func(prefix string) bool { return strings.HasPrefix(variable, prefix) }
		if slices.ContainsFunc([]string{"STELLAR_", "RAPID_", "GO", "CGO_"}, hasPrefix) {
			facts = append(facts, variable)
		}
	}
	return facts
}

// hashedFile is a file of the checkout. Its path is relative to the module's root.
type hashedFile struct {
	path string
	mode fs.FileMode
	sum  [sha256.Size]byte
}

// outputDirs are the directories of the checkout that hold no source.
var outputDirs = []string{".git", ".cache", "bin", "dist"}

// hashFiles returns the source files below root in lexical order.
func hashFiles(root string) (files []hashedFile, err error) {
	tree := os.DirFS(root)
	err = fs.WalkDir(tree, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(outputDirs, path):
			return fs.SkipDir
		case !entry.Type().IsRegular():
			return nil
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		content, err := fs.ReadFile(tree, path)
		if err != nil {
			return err
		}
		files = append(files, hashedFile{path, info.Mode(), sha256.Sum256(content)})
		return nil
	})
	return files, err
}
