package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
)

// envReport names the file of the summary that .ci/run prints at the end of its long output.
const envReport = "STELLAR_TEST_FAILURES"

// These limits keep the summary of one failed test to a screen.
const (
	maxMessages     = 15
	maxMessageWidth = 300
)

// messageStart matches the first line of a test's message, and of a panic.
var messageStart = regexp.MustCompile(`^( +\w+\.go:\d+: |panic: )`)

// describeFailure returns the unit's name and the first line of each of its last messages. In the whole log, the agents' logs
// and firewall rules push the cause far from the end.
func describeFailure(u unit, log string) string {
	var messages []string
	for line := range strings.Lines(log) {
		if messageStart.MatchString(line) {
			messages = append(messages, fmt.Sprintf("    %.*s\n", maxMessageWidth, strings.TrimSpace(line)))
		}
	}
	last := messages[max(0, len(messages)-maxMessages):]
	return fmt.Sprintf("=== FAIL: %s\n%s", u, strings.Join(last, ""))
}

// appendReport adds text to the file at path. It does nothing if path is empty.
func appendReport(path, text string) error {
	if path == "" {
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	return errors.Join(err, file.Close())
}
