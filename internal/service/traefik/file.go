package traefik

import (
	"fmt"
	"maps"
	"strings"
)

// fileProvider is the suffix with which a reference names Traefik's file provider.
const fileProvider = "@file"

// Files holds what Stellar reads from the files of Traefik's file provider: the routers, and the names of all other
// definitions. The zero value stands for a Traefik without such files.
type Files struct {
	IsPartial bool // At least one file could not be read, so Traefik may have further definitions.
	// Malformed has the paths of the files that cannot be parsed. While there is one, Traefik loads none of the files.
	Malformed []string

	names   map[Name]Change // the state of the file that defines each name
	routers []fileRouter
}

// Change says whether a file has changed since Traefik started.
type Change int

// The values of Change.
const (
	Unchanged       Change = iota
	WatchedChange          // Traefik reads the file again by itself.
	UnwatchedChange        // The file is in a subfolder, or Traefik watches no file.
)

type fileRouter struct {
	*definition
	change Change
}

// mayBeUnloaded reports whether Traefik may still use an earlier version of a file.
func (f Files) mayBeUnloaded(change Change) bool {
	return change == UnwatchedChange || change == WatchedChange && len(f.Malformed) > 0
}

// FileProvider returns the path that the file provider reads, or "" if Traefik has no file provider. As in Traefik, a
// directory takes precedence over a single file.
func (s Static) FileProvider() (path string, isDirectory bool) {
	if directory := s["providers.file.directory"]; directory != "" {
		return directory, true
	}
	return s["providers.file.filename"], false
}

// WatchesFiles reports whether the file provider reads its files again when they change.
func (s Static) WatchesFiles() bool { return s.flag("providers.file.watch", true) }

// Add reads a decoded YAML or TOML file. As in Traefik, the first definition of a name counts.
func (f *Files) Add(document map[string]any, change Change) {
	if f.names == nil {
		f.names = map[Name]Change{}
	}
	for protocol, kinds := range document {
		for kind, definitions := range childrenOf(kinds) {
			if len(protocol)+len(kind) > maxKeyBytes {
				continue
			}
			for short, options := range childrenOf(definitions) {
				name := newName(strings.ToLower(protocol), strings.ToLower(kind), short)
				if _, isDefined := f.names[name]; isDefined {
					continue
				}
				f.names[name] = change
				if isProtocol(name.protocol()) && name.kind() == routerKind {
					f.addRouter(name, childrenOf(options), change)
				}
			}
		}
	}
}

func (f *Files) addRouter(name Name, options map[string]any, change Change) {
	router := &definition{name: name + fileProvider, options: map[string]label{}}
	for option, value := range options {
		router.options[strings.ToLower(option)] = label{value: optionText(value)}
	}
	// A router with parents listens at no entry point. It only divides the requests of its parents, which are listed.
	if router.option("parentrefs") == "" && !router.usesDefaultRule() {
		f.routers = append(f.routers, fileRouter{router, change})
	}
}

// optionText writes a decoded value as a label would.
func optionText(value any) string {
	switch value := value.(type) {
	case map[string]any, map[any]any: // Traefik reads "middlewares: {}" as an empty list.
		if len(childrenOf(value)) == 0 {
			return ""
		}
	case []any:
		items := make([]string, len(value))
		for i, item := range value {
			items[i] = fmt.Sprint(item)
		}
		return strings.Join(items, ",")
	}
	return fmt.Sprint(value)
}

// childrenOf returns the entries of a decoded mapping, or nil for any other value. YAML allows keys that are no strings,
// as for a router called 404. As in Traefik, a key without a value is skipped.
func childrenOf(value any) map[string]any {
	var children map[string]any
	switch value := value.(type) {
	case map[string]any:
		children = maps.Clone(value)
	case map[any]any:
		children = make(map[string]any, len(value))
		for key, child := range value {
			children[fmt.Sprint(key)] = child
		}
	}
	maps.DeleteFunc(children, func(_ string, child any) bool { return child == nil })
	return children
}
