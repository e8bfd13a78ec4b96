package input

import (
	"fmt"
	"unicode/utf8"
)

// maxQuoted is the number of characters of an input that a message repeats.
const maxQuoted = 48

// Quote returns a user's input in quotes, for a message. It shortens a long input, which would hide the rest of the
// message.
func Quote(typed string) string {
	if utf8.RuneCountInString(typed) > maxQuoted {
		return fmt.Sprintf("%.*q…", maxQuoted, typed)
	}
	return fmt.Sprintf("%q", typed)
}
