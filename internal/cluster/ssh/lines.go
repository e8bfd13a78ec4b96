package ssh

import (
	"slices"
	"strings"
)

// maxLine is the length in bytes at which displayed lines are split or truncated.
const maxLine = 1 << 10

// lineWriter calls emit, which may be nil, for each line that is not blank.
type lineWriter struct {
	emit    func(string)
	pending []byte
	last    string
}

func (w *lineWriter) Write(p []byte) (int, error) {
	for _, b := range p {
		if b != '\n' {
			w.pending = append(w.pending, b)
		}
		if b == '\n' || len(w.pending) == maxLine {
			w.flush()
		}
	}
	return len(p), nil
}

func (w *lineWriter) flush() {
	line := strings.TrimSpace(string(w.pending))
	w.pending = w.pending[:0]
	if line == "" {
		return
	}
	w.last = line
	if w.emit != nil {
		w.emit(line)
	}
}

// lastLines returns the last n lines of text that are not blank.
func lastLines(text string, n int) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = strings.TrimSpace(line[:min(len(line), maxLine)])
	}
	lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" })
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
