package proxies

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"go.yaml.in/yaml/v3"

	"stellar.io/stellar/internal/base/input"
)

const (
	// maxExpandedBytes limits the size of a file once its variables and its YAML aliases are expanded.
	maxExpandedBytes = 256 << 10
	// maxValueDepth limits how deeply the values of a YAML file nest. An alias can refer to the value that contains it.
	maxValueDepth = 64
)

// Each of these errors is a reason why Stellar cannot use one of Traefik's files. Its text follows the file's name.
var (
	errMalformed       = errors.New("is malformed")
	errTemplate        = errors.New("is a template with another action than env")
	errExpandsTooFar   = fmt.Errorf("has more than %d KiB with its aliases and variables expanded", maxExpandedBytes>>10)
	errNestedTooDeeply = fmt.Errorf("nests its values more than %d levels deep", maxValueDepth)
)

// fileGap returns the gap for a file or a folder that Stellar cannot use. The noun is "file" or "folder".
func fileGap(noun, name string, err error) Gap {
	cause, fix := err.Error(), fixAskTraefik
	var pathErr *fs.PathError
	switch {
	case errors.Is(err, fs.ErrNotExist):
		cause, fix = "does not exist", "mount the "+noun+" at that path"
	case errors.Is(err, errMalformed):
		fix = "correct the error that Traefik's log names"
	case errors.Is(err, errNotRegular):
		fix = "put a regular file at that path"
	case errors.Is(err, errAbsoluteLink):
		fix = "make the link relative"
	case errors.Is(err, errTooLarge), errors.Is(err, errExpandsTooFar):
		fix = "make the file smaller"
	case errors.As(err, &pathErr):
		cause = fmt.Sprintf("cannot be read (%v)", pathErr.Err)
	}
	return Gap{Reason: fmt.Sprintf("its %s %.200s %s", noun, name, cause), Fix: fix}
}

// decodeDocument decodes a YAML or TOML file, and returns its size with the aliases expanded. It drops the decoders'
// errors, because they quote the file.
func decodeDocument(name string, text []byte) (document map[string]any, size int, err error) {
	if text, err = io.ReadAll(input.Reader(bytes.NewReader(text))); err != nil {
		return nil, 0, errMalformed
	}
	if strings.EqualFold(path.Ext(name), ".toml") {
		if toml.Unmarshal(text, &document) != nil {
			return nil, 0, errMalformed
		}
		return document, len(text), nil
	}
	var root yaml.Node
	if yaml.Unmarshal(text, &root) != nil {
		return nil, 0, errMalformed
	}
	if err := measureExpansion(&root, 0, &size); err != nil {
		return nil, 0, err
	}
	if root.Decode(&document) != nil {
		return nil, 0, errMalformed
	}
	return document, size, nil
}

// measureExpansion adds to size the bytes that a node takes once its aliases are expanded. It stops at the first limit.
func measureExpansion(node *yaml.Node, depth int, size *int) error {
	const separatorBytes = len(", ")
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	*size += len(node.Value) + separatorBytes
	switch {
	case *size > maxExpandedBytes:
		return errExpandsTooFar
	case depth > maxValueDepth:
		return errNestedTooDeeply
	case node.Kind == yaml.MappingNode && repeatsKey(node):
		return errMalformed
	}
	for _, child := range node.Content {
		if err := measureExpansion(child, depth+1, size); err != nil {
			return err
		}
	}
	return nil
}

// repeatsKey reports whether a mapping has a key twice. The decoder rejects such a mapping too, but first builds a
// message for each pair of equal keys, which can take gigabytes.
func repeatsKey(mapping *yaml.Node) bool {
	type key struct {
		kind  yaml.Kind
		value string
	}
	seen := map[key]bool{}
	for i := 0; i < len(mapping.Content); i += 2 {
		k := key{mapping.Content[i].Kind, mapping.Content[i].Value}
		if seen[k] {
			return true
		}
		seen[k] = true
	}
	return false
}
