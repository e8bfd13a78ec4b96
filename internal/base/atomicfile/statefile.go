package atomicfile

import (
	"errors"
	"io/fs"
	"os"
)

// State is the content of a StateFile.
type State[T any] interface {
	// SameAs reports whether a file that holds saved needs no update for this state.
	SameAs(saved T) bool
	// NeedsFile reports whether this state is worth a file. StateFile.Save removes the file otherwise.
	NeedsFile() bool
}

// StateFile is a JSON file that preserves a component's state across restarts. It remembers its content, so saving an
// unchanged state writes nothing. It is not safe for concurrent use.
type StateFile[T State[T]] struct {
	Path string
	// Content is the state that Load has read or Save has saved last.
	Content T
	// Exists reports whether Load has read the file or Save has written it, and Save has not removed it since.
	Exists bool
}

// Load reads the file into f.Content. A missing file is not an error. If the file is missing, unreadable or damaged, f
// stays unchanged.
func (f *StateFile[T]) Load() error {
	var content T
	if err := ReadJSON(f.Path, &content); err != nil {
		return IgnoreMissing(err)
	}
	f.Content, f.Exists = content, true
	return nil
}

// Save writes or removes the file, unless next is the same as f.Content. After an error f stays unchanged, so the next
// call tries again.
func (f *StateFile[T]) Save(next T) error {
	if next.SameAs(f.Content) {
		return nil
	}
	var err error
	if next.NeedsFile() {
		err = WriteJSON(f.Path, next)
	} else {
		err = IgnoreMissing(os.Remove(f.Path))
	}
	if err == nil {
		f.Content, f.Exists = next, next.NeedsFile()
	}
	return err
}

// IgnoreMissing returns nil if err says that a file does not exist, and otherwise err.
func IgnoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
