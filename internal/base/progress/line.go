// Package progress shows what a slow command is doing, without filling the screen. Only the CLI uses it. The whole
// package is in line.go.
package progress

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"
	"unicode"

	"golang.org/x/sys/unix"
)

const (
	// Delay is how long a command works before its progress line appears.
	Delay = 2 * time.Second
	// logInterval is the time between two lines if the output is not a terminal.
	logInterval = 10 * time.Second
	// defaultWidth applies to a terminal that does not report its size.
	defaultWidth = 80
	eraseLine    = "\r\x1b[K"
)

// Line shows the current activity and the elapsed time, once the work has lasted for Delay. On a terminal it overwrites
// one line, and erases that line at the end. Elsewhere it prints a new line every ten seconds.
//
// A Line is safe for concurrent use.
type Line struct {
	w     io.Writer
	width int // the terminal's columns; 0 if w is not a terminal

	mu        sync.Mutex      // guards the fields below, and orders the writes to w
	text      string          // the current activity; "" while the Line is idle
	began     time.Time       // when the Line was last idle
	timer     *time.Timer     // schedules the next update; nil while the Line is idle
	announced map[string]bool // the texts that Announce has shown
	onScreen  bool            // the terminal's cursor is behind the text
}

// New returns an idle Line that writes to w.
func New(w io.Writer) *Line {
	return &Line{w: w, width: terminalWidth(w), announced: map[string]bool{}}
}

func terminalWidth(w io.Writer) int {
	f, isFile := w.(*os.File)
	if !isFile || os.Getenv("TERM") == "dumb" {
		return 0
	}
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	switch {
	case err != nil:
		return 0
	case size.Col == 0:
		return defaultWidth
	}
	return int(size.Col)
}

// Text returns the current activity, or "" if the Line is idle.
func (l *Line) Text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text
}

// Set changes the text that the progress line shows. Setting an empty text is the same as calling Clear.
func (l *Line) Set(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.set(text, Delay)
}

// Announce is like Set, but shows a new text at once. Use it for a wait that is known to be long.
func (l *Line) Announce(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.set(text, l.interval())
	if !l.announced[text] {
		l.announced[text] = true
		l.draw()
	}
}

// Clear erases the activity and makes the Line idle. Call it before anything else writes to the terminal.
func (l *Line) Clear() { l.Set("") }

// Println prints a permanent message. The activity reappears below it with the next update.
func (l *Line) Println(message string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.erase()
	fmt.Fprintln(l.w, message)
}

func (l *Line) set(text string, firstUpdate time.Duration) {
	l.text = text
	switch {
	case text == "" && l.timer != nil:
		l.timer.Stop()
		l.timer = nil
		l.erase()
	case text != "" && l.timer == nil:
		l.began = time.Now()
		l.timer = time.AfterFunc(firstUpdate, l.update)
	}
}

func (l *Line) update() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer != nil {
		l.draw()
		l.timer.Reset(l.interval())
	}
}

func (l *Line) interval() time.Duration {
	if l.width == 0 {
		return logInterval
	}
	return time.Second
}

func (l *Line) draw() {
	text, suffix := strings.Map(replaceUnprintable, l.text), ""
	if elapsed := time.Since(l.began).Truncate(time.Second); elapsed > 0 {
		suffix = " [" + elapsed.String() + "]"
	}
	if l.width == 0 {
		fmt.Fprintln(l.w, text+suffix)
		return
	}
	// Cut the text to the terminal's width, because a wrapped line could not be erased.
	fmt.Fprintf(l.w, "%s%.*s%s", eraseLine, max(0, l.width-1-len(suffix)), text, suffix)
	l.onScreen = true
}

func (l *Line) erase() {
	if l.onScreen {
		fmt.Fprint(l.w, eraseLine)
		l.onScreen = false
	}
}

// replaceUnprintable returns '?' for an unprintable rune, and r otherwise. Text from other programs or machines could
// otherwise send control sequences to the terminal.
func replaceUnprintable(r rune) rune {
	if unicode.IsPrint(r) {
		return r
	}
	return '?'
}
