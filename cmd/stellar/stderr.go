package main

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"sync"

	"stellar.io/stellar/internal/base/progress"
)

// heldStderr buffers warnings and progress messages until the command ends. With -o json, a failed command can then
// print a single JSON object that includes those messages.
type heldStderr struct {
	stderr io.Writer

	mu       sync.Mutex // guards text and released
	text     bytes.Buffer
	released bool
}

func (h *heldStderr) Write(p []byte) (int, error) {
	h.mu.Lock()
	if !h.released {
		defer h.mu.Unlock()
		return h.text.Write(p)
	}
	h.mu.Unlock()
	return h.stderr.Write(p)
}

// release returns the buffered text, and turns buffering off.
func (h *heldStderr) release() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.released = true
	return string(h.text.Next(h.text.Len()))
}

// holdStderr starts to buffer standard error if the output is JSON and a program is likely to read it.
func (a *app) holdStderr() {
	personReads := a.debug || isTerminal(a.stderr)
	if a.output == formatJSON && !personReads {
		a.stderr = &heldStderr{stderr: a.stderr}
	}
}

// releaseStderr prints the buffered messages, and returns the real standard error. Prompts and server logs use that
// writer, because they cannot wait for the command's end.
func (a *app) releaseStderr() io.Writer {
	held, ok := a.stderr.(*heldStderr)
	if !ok {
		return a.stderr
	}
	fmt.Fprint(held.stderr, held.release())
	return held.stderr
}

// takeHeldLines is like releaseStderr, but returns the messages instead of printing them.
func (a *app) takeHeldLines() []string {
	held, ok := a.stderr.(*heldStderr)
	if !ok {
		return nil
	}
	return strings.FieldsFunc(held.release(), func(r rune) bool { return r == '\n' })
}

// progress returns the command's progress line. While the line is active, print messages only with Line.Println. See
// app.warn for an example.
func (a *app) progress() *progress.Line {
	a.progressOnce.Do(func() { a.progressLine = progress.New(a.stderr) })
	return a.progressLine
}

// noteIfSlow shows a progress line until done is called, but only on a terminal.
func (a *app) noteIfSlow(note string) (done func()) {
	if isTerminal(a.stderr) {
		a.progress().Set(note)
	}
	return a.progress().Clear
}
