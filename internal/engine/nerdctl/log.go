package nerdctl

import (
	"bytes"
	"io"
	"regexp"

	"stellar.io/stellar/internal/engine"
)

// hiddenLog matches the nerdctl log messages to suppress. The "Running" message would reveal the values of all environment
// variables. The others are wrong or redundant, because Stellar updates one service at a time.
var hiddenLog = regexp.MustCompile(`^Running \[|^found \d+ orphaned containers|^container \w+ is already running|^Ensuring image|^Ignoring: \[(DisabledServices|Profiles| )+\]`)

// composeLog filters the standard error of `nerdctl compose` calls. It strips timestamps and prints each warning only once.
// Other lines pass unchanged. It is not safe for concurrent use.
type composeLog struct {
	To io.Writer

	partial []byte
	warned  map[string]bool
}

// Write implements io.Writer. It never fails, so that nerdctl finishes its work even if the output is closed.
func (l *composeLog) Write(p []byte) (int, error) {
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

// Flush prints any buffered incomplete line.
func (l *composeLog) Flush() {
	if len(l.partial) > 0 {
		l.print(string(l.partial))
		l.partial = nil
	}
}

func (l *composeLog) print(line string) {
	switch level, message := engine.ParseLog(line); {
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
	_, _ = io.WriteString(l.To, line+"\n") // Output errors must not stop nerdctl.
}
