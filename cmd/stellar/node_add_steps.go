package main

import "stellar.io/stellar/internal/base/progress"

// steps prints one line for each step of a long command, and shows the progress of a slow step below that line. It
// escapes all text.
type steps struct{ line *progress.Line }

// say prints a permanent line.
func (s *steps) say(text string) { s.line.Println(printableFix(text)) }

// detail describes what the running step is doing.
func (s *steps) detail(text string) { s.line.Set("  " + text) }

func (s *steps) run(title string, do func() error) error {
	s.say(title)
	s.detail("working")
	defer s.line.Clear()
	return do()
}
