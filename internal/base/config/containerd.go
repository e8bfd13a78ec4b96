package config

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/pelletier/go-toml/v2"

	"stellar.io/stellar/internal/base/input"
)

// ContainerdFile is containerd's own configuration.
const ContainerdFile = "/etc/containerd/config.toml"

// ContainerdTexts returns containerd's configuration: the file at path, and those that
// its `imports` name, and theirs. All paths are seen from the directory root. Without
// the file there is nothing.
func ContainerdTexts(root, path string) ([][]byte, error) {
	var texts [][]byte
	for todo, seen := []string{path}, 0; seen < len(todo); seen++ {
		text, err := input.File(filepath.Join(root, todo[seen]), MaxFile)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return texts, err
		}
		texts = append(texts, text)
		var file struct {
			Imports []string `toml:"imports"`
		}
		if err := toml.Unmarshal(text, &file); err != nil {
			return texts, fmt.Errorf("%s: %w", todo[seen], err)
		}
		for _, pattern := range file.Imports {
			if !filepath.IsAbs(pattern) {
				pattern = filepath.Join(filepath.Dir(todo[seen]), pattern)
			}
			found, err := filepath.Glob(filepath.Join(root, pattern))
			if err != nil {
				return texts, fmt.Errorf("%s: imports %q: %w", todo[seen], pattern, err)
			}
			for _, f := range found {
				if rel, err := filepath.Rel(filepath.Join("/", root), f); err == nil && !slices.Contains(todo, "/"+rel) {
					todo = append(todo, "/"+rel)
				}
			}
		}
	}
	return texts, nil
}

// CNIBinDirs reads from containerd's configuration, of its versions 2 and 3, where it looks for CNI plugins;
// nothing if the file is not there or does not say.
func CNIBinDirs(path string) ([]string, error) {
	texts, err := ContainerdTexts("/", path)
	if err != nil {
		return nil, err
	}
	type cri struct {
		CNI struct {
			BinDir  string   `toml:"bin_dir"`
			BinDirs []string `toml:"bin_dirs"`
		} `toml:"cni"`
	}
	var out []string
	for _, text := range texts {
		var file struct {
			Plugins struct {
				V2 cri `toml:"io.containerd.grpc.v1.cri"`
				V3 cri `toml:"io.containerd.cri.v1.runtime"`
			} `toml:"plugins"`
		}
		if err := toml.Unmarshal(text, &file); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		for _, c := range []cri{file.Plugins.V2, file.Plugins.V3} {
			for _, dir := range append(c.CNI.BinDirs, c.CNI.BinDir) {
				if dir != "" && !slices.Contains(out, dir) {
					out = append(out, dir)
				}
			}
		}
	}
	return out, nil
}
