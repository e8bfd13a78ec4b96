// Package tiers lists the repository's tests, and assigns each to a tier according to its build tags. Only tests and
// the test runner use it. All code is in tiers.go.
package tiers

import (
	"fmt"
	"go/build"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// BuildTags are the tags with which the Makefile builds everything. A test that builds a program
// passes them too, so that it tests what is released and shares Go's build cache.
const BuildTags = "grpcnotrace"

// Tier says which command runs a test.
type Tier string

// The tiers. Faults, Release and Kernels are also the names of their build tags.
const (
	// Default tests have no tag and run in `go test ./...`, and in `make test` or `make test-rest`.
	Default Tier = "default"
	// Faults tests have `//go:build faults || release` and run in `make test-faults`.
	Faults Tier = "faults"
	// Release tests have `//go:build release` and run in `make test-long`, a part of `make test-nightly`.
	Release Tier = "release"
	// Kernels tests need the tag kernels, and run in the virtual machines of `make test-kernels`.
	Kernels Tier = "kernels"
	// Unassigned tests have build tags that no tier sets, so nothing runs them.
	Unassigned Tier = "unassigned"
)

// RunsInCI reports whether CI runs the tier for each change.
func (t Tier) RunsInCI() bool { return t == Default || t == Faults }

// Test is a top-level test function.
type Test struct {
	Package string // "./integration"
	Name    string
	Tier    Tier
}

var testFunc = regexp.MustCompile(`(?m)^func (Test\w*)\(\w+ \*testing\.T\)`)

// Find lists the tests below root, in the order of their files.
func Find(root string) ([]Test, error) {
	var tests []Test
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != root && (strings.HasPrefix(d.Name(), ".") || d.Name() == "bin" || d.Name() == "testdata"):
			return filepath.SkipDir
		case !strings.HasSuffix(path, "_test.go"):
			return nil
		}
		tier, err := tierOf(path)
		if err != nil {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		dir, err := filepath.Rel(root, filepath.Dir(path))
		for _, m := range testFunc.FindAllSubmatch(text, -1) {
			tests = append(tests, Test{Package: "./" + filepath.ToSlash(dir), Name: string(m[1]), Tier: tier})
		}
		return err
	})
	return tests, err
}

// tierOf returns the first tier that builds the file on this platform.
func tierOf(path string) (Tier, error) {
	ctx := build.Default
	ctx.BuildTags = strings.Split(BuildTags, ",")
	for _, tier := range []Tier{Default, Faults, Release, Kernels} {
		// Each tier also builds the files of the tiers before it.
		ctx.BuildTags = append(ctx.BuildTags, string(tier))
		match, err := ctx.MatchFile(filepath.Split(path))
		if err != nil {
			return "", fmt.Errorf("read build tags of %s: %w", path, err)
		}
		if match {
			return tier, nil
		}
	}
	return Unassigned, nil
}
