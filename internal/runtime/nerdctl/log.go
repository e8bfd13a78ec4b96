package nerdctl

import (
	"bytes"
	"io"
	"regexp"
	"strconv"
	"strings"
)

// logLine is what nerdctl logs to anything but a terminal.
var logLine = regexp.MustCompile(`^time="[^"]*" level=(\w+) msg=("(?:[^"\\]|\\.)*"|\S*)(.*)`)

// parseLog returns no level for a line that is not of the log.
func parseLog(line string) (level, message string) {
	m := logLine.FindStringSubmatch(line)
	if m == nil {
		return "", line
	}
	if text, err := strconv.Unquote(m[2]); err == nil {
		m[2] = text
	}
	return m[1], m[2] + m[3]
}

// plainLog returns the messages of a log, without times and levels.
func plainLog(text string) string {
	lines := strings.Split(text, "\n")
	for i := range lines {
		_, lines[i] = parseLog(lines[i])
	}
	return strings.Join(lines, "\n")
}

// hiddenLog matches the command line of each `nerdctl run`, which has the values of all environment
// variables, and what is false or needless when `stellar compose` handles one service at a time.
var hiddenLog = regexp.MustCompile(`^Running \[|^found \d+ orphaned containers|^container \w+ is already running|^Ensuring image|^Ignoring: \[(DisabledServices|Profiles| )+\]`)

// ComposeLog is the standard error of several calls of `nerdctl compose`. It prints the log without times, and
// each warning once. Other lines pass unchanged. It is not safe for concurrent use.
type ComposeLog struct {
	To io.Writer

	partial []byte
	warned  map[string]bool
}

// Write never fails: nerdctl must finish its work although nobody reads.
func (l *ComposeLog) Write(p []byte) (int, error) {
	l.partial = append(l.partial, p...)
	for {
		line, rest, complete := bytes.Cut(l.partial, []byte("\n"))
		if !complete {
			return len(p), nil
		}
		l.print(string(line))
		l.partial = rest
	}
}

// Flush prints a last line without a newline.
func (l *ComposeLog) Flush() {
	if len(l.partial) > 0 {
		l.print(string(l.partial))
		l.partial = nil
	}
}

func (l *ComposeLog) print(line string) {
	switch level, message := parseLog(line); {
	case level == "":
	case hiddenLog.MatchString(message) || l.warned[message]:
		return
	case level == "info":
		line = message
	case level == "warning":
		if l.warned == nil {
			l.warned = map[string]bool{}
		}
		l.warned[message], line = true, "warning: "+message
	default:
		line = "nerdctl: " + message
	}
	_, _ = io.WriteString(l.To, line+"\n") // see Write
}
